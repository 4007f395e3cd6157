import java.net.SocketTimeoutException;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.exceptions.JedisConnectionException;

/** Jedis with the timeouts of docs/connect.md, behind node/silent_proxy.js: CheckTimeouts HOST PORT PASSWORD. */
public class CheckTimeouts {
    /** Sends one PING, and unsubscribes after the response. */
    static class Subscriber extends JedisPubSub {
        @Override
        public void onSubscribe(String channel, int count) {
            ping("silence-3");
        }

        @Override
        public void onPong(String text) {
            unsubscribe();
        }
    }

    static void timesOut(Runnable command) {
        try {
            command.run();
            throw new AssertionError("the command does not time out");
        } catch (JedisConnectionException error) {
            if (!(error.getCause() instanceof SocketTimeoutException)) {
                throw error;
            }
        }
    }

    public static void main(String[] arguments) {
        var config = DefaultJedisClientConfig.builder().password(arguments[2])
                .connectionTimeoutMillis(2000).socketTimeoutMillis(10_000).blockingSocketTimeoutMillis(10_000).build();
        var server = new HostAndPort(arguments[0], Integer.parseInt(arguments[1]));
        try (var store = RedisClient.builder().hostAndPort(server).clientConfig(config).build()) {
            timesOut(() -> store.incr("java:silence-1"));
            if (!"1".equals(store.get("java:silence-1"))) {
                throw new AssertionError("the write did not take effect once");
            }
            timesOut(() -> store.blpop(1, "java:silence-2"));
            timesOut(() -> store.subscribe(new Subscriber(), "java:news"));
            store.subscribe(new Subscriber(), "java:news");
        }
        System.out.println("Jedis: all well");
    }
}
