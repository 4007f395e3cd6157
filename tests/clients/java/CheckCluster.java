import io.lettuce.core.LettuceVersion;
import io.lettuce.core.cluster.RedisClusterClient;

/** Lettuce's cluster client through a failover: CheckCluster HOST PORT PASSWORD. See tests/bin/cluster-clients. */
public class CheckCluster {
    public static void main(String[] arguments) {
        var client = RedisClusterClient.create("redis://" + arguments[2] + "@" + arguments[0] + ":" + arguments[1]);
        var commands = client.connect().sync();
        commands.set("running:lettuce", "1");
        long count = 0;
        while (commands.exists("stop") == 0) {
            long found = commands.incr("java:count");
            if (found != ++count) {
                throw new AssertionError("the counter is " + found + " instead of " + count);
            }
        }
        client.shutdown();
        System.out.println("Lettuce " + LettuceVersion.getVersion() + ": " + count + " increments, each once");
    }
}
