import java.util.List;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.args.ExpiryOption;
import redis.clients.jedis.params.GetExParams;
import redis.clients.jedis.params.SetParams;

/** Jedis against kvs-server: CheckJedis HOST PORT [PASSWORD]. Exits with an error if a check fails. */
public class CheckJedis {
    static final String RELEASE =
            "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0";

    static void check(Object found, Object wanted, String what) {
        if (!wanted.equals(found)) {
            throw new AssertionError(what + ": " + found + " instead of " + wanted);
        }
    }

    /** Counts a request in a fixed window of a second, and returns whether it is one of the first three. */
    static boolean allowed(RedisClient store, String user) {
        try (var transaction = store.multi()) {
            var count = transaction.incr("hits:" + user);
            transaction.expire("hits:" + user, 1, ExpiryOption.NX);
            transaction.exec();
            return count.get() <= 3;
        }
    }

    /** Sells seats. WATCH makes EXEC fail if the other worker sold one in between. */
    static void sell(RedisClient store, int seats) {
        for (int sold = 0; sold < seats; ) {
            try (var transaction = store.transaction(false)) {
                transaction.watch("seats");
                String left = store.get("seats");
                transaction.multi();
                transaction.set("seats", String.valueOf(Integer.parseInt(left) - 1));
                sold += transaction.exec() == null ? 0 : 1;
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        String password = arguments.length > 2 && !arguments[2].isEmpty() ? arguments[2] : null;
        var server = new HostAndPort(arguments[0], Integer.parseInt(arguments[1]));
        var config = DefaultJedisClientConfig.builder().password(password).build();
        try (var store = RedisClient.builder().hostAndPort(server).clientConfig(config).build()) {
            store.del("page", "job", "hits:alice", "seats");
            long began = System.nanoTime();
            check(store.setex("page", 1, "v"), "OK", "SETEX");
            check(store.set("job", "first", SetParams.setParams().nx().px(1000)), "OK", "the first worker's lock");
            check(store.set("job", "second", SetParams.setParams().nx().px(1000)) == null, true, "a second lock");
            check(store.eval(RELEASE, List.of("job"), List.of("second")), 0L, "release of another worker's lock");
            while (store.set("job", "second", SetParams.setParams().nx().px(60_000)) == null) {
                Thread.sleep(10);
            }
            check(System.nanoTime() - began > 990_000_000L, true, "the lock lasts a second");
            check(store.eval(RELEASE, List.of("job"), List.of("second")), 1L, "release");
            check(store.get("page") == null, true, "the page expired");

            began = System.nanoTime();
            for (int request = 1; request <= 4; request++) {
                check(allowed(store, "alice"), request <= 3, "request " + request + " of a window");
            }
            while (!allowed(store, "alice")) {
                Thread.sleep(10);
            }
            check(System.nanoTime() - began > 990_000_000L, true, "the window lasts a second");

            store.set("seats", "100");
            var other = new Thread(() -> sell(store, 50));
            other.start();
            sell(store, 50);
            other.join();
            check(store.getEx("seats", GetExParams.getExParams().ex(60)), "0", "seats left after 100 sales");
            check(store.ttl("seats") > 50, true, "GETEX sets the timeout");
            store.del("seats", "hits:alice");
        }
        System.out.println("Jedis: all well");
    }
}
