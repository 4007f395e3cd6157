import io.lettuce.core.LettuceVersion;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;

/** Lettuce through a failover and moves: CheckCluster HOST PORT PASSWORD. See tests/bin/cluster-clients. */
public class CheckCluster {
    public static void main(String[] arguments) {
        var client = RedisClusterClient.create("redis://" + arguments[2] + "@" + arguments[0] + ":" + arguments[1]);
        // By default, Lettuce refuses a redirection to a shard that it has not seen at its start.
        var refresh = ClusterTopologyRefreshOptions.builder().enableAllAdaptiveRefreshTriggers().build();
        client.setOptions(ClusterClientOptions.builder()
                .topologyRefreshOptions(refresh)
                .validateClusterNodeMembership(false)
                .build());
        var commands = client.connect().sync();
        commands.set("running:lettuce", "1");
        long count = 0;
        while (commands.exists("stop") == 0) {
            long found = commands.incr("java:count:" + count % 7);
            if (found != count / 7 + 1) {
                throw new AssertionError("the counter is " + found + " after " + count + " increments");
            }
            count++;
        }
        client.shutdown();
        System.out.println("Lettuce " + LettuceVersion.getVersion() + ": " + count + " increments, each once");
    }
}
