import io.lettuce.core.LettuceVersion;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisFuture;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.sync.RedisCommands;
import java.util.ArrayList;
import java.util.concurrent.TimeUnit;

/** Lettuce against kvs-server: CheckLettuce HOST PORT [PASSWORD]. Exits with an error if a check fails. */
public class CheckLettuce {
    static final String RELEASE =
            "return redis.call(\"get\", KEYS[1]) == ARGV[1] and redis.call(\"del\", KEYS[1]) or 0";

    static void check(Object found, Object wanted, String what) {
        if (!wanted.equals(found)) {
            throw new AssertionError(what + ": " + found + " instead of " + wanted);
        }
    }

    /** Two workers compete for a lock. The second worker acquires it when the first worker's lock expires. */
    static void lock(RedisCommands<String, String> first, RedisCommands<String, String> second) throws Exception {
        long began = System.nanoTime();
        check(first.set("job", "first", SetArgs.Builder.nx().px(1000)), "OK", "the first worker's lock");
        String script = second.scriptLoad(RELEASE);
        Long released = second.evalsha(script, ScriptOutputType.INTEGER, new String[] {"job"}, "second");
        check(released, 0L, "release of another worker's lock");
        while (second.set("job", "second", SetArgs.Builder.nx().px(60_000)) == null) {
            Thread.sleep(10);
        }
        check(System.nanoTime() - began > 990_000_000L, true, "the lock lasts a second");
        released = second.evalsha(script, ScriptOutputType.INTEGER, new String[] {"job"}, "second");
        check(released, 1L, "release");
    }

    public static void main(String[] arguments) throws Exception {
        var address = RedisURI.builder().withHost(arguments[0]).withPort(Integer.parseInt(arguments[1]));
        if (arguments.length > 2 && !arguments[2].isEmpty()) {
            address.withPassword(arguments[2].toCharArray());
        }
        var client = RedisClient.create(address.build());
        try (var one = client.connect(); var two = client.connect()) {
            one.sync().flushdb();
            lock(one.sync(), two.sync());

            // One connection serves many requests at once.
            var visits = new ArrayList<RedisFuture<Long>>();
            for (int number = 0; number < 1000; number++) {
                visits.add(one.async().incr("visits"));
            }
            for (int number = 0; number < 1000; number++) {
                check(visits.get(number).get(30, TimeUnit.SECONDS), number + 1L, "INCR without waiting");
            }

            var commands = one.sync();
            commands.watch("visits");
            two.sync().incr("visits");
            commands.multi();
            commands.set("visits", "0");
            check(commands.exec().wasDiscarded(), true, "EXEC after another client's change");
            commands.multi();
            commands.setGet("visits", "0");
            commands.pexpire("visits", 60_000);
            check(commands.exec().stream().toList().toString(), "[1001, true]", "EXEC");
            check(commands.pttl("visits") > 50_000 && commands.persist("visits"), true, "timeout of a transaction");
            check(commands.ttl("visits"), -1L, "TTL after PERSIST");
            commands.flushdb();
        }
        client.shutdown(0, 1, TimeUnit.SECONDS);
        System.out.println("Lettuce " + LettuceVersion.getVersion() + ": all well");
    }
}
