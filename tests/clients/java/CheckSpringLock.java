import java.util.concurrent.locks.Lock;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Spring's RedisLockRegistry against kvs-server: CheckSpringLock HOST PORT [PASSWORD]. Exits with an error if a check fails. */
public class CheckSpringLock {
    static void check(boolean isTrue, String what) {
        if (!isTrue) {
            throw new AssertionError(what);
        }
    }

    public static void main(String[] arguments) {
        var server = new RedisStandaloneConfiguration(arguments[0], Integer.parseInt(arguments[1]));
        server.setPassword(arguments.length > 2 ? arguments[2] : "");
        var connections = new JedisConnectionFactory(server);
        connections.afterPropertiesSet();
        var store = new StringRedisTemplate(connections);
        // Each registry stands for one application.
        var first = new RedisLockRegistry(connections, "locks", 600_000);
        var second = new RedisLockRegistry(connections, "locks", 600_000);
        Lock held = first.obtain("job");
        Lock wanted = second.obtain("job");
        check(held.tryLock() && !wanted.tryLock(), "exactly one application gets the lock");
        store.persist("locks:job");
        first.renewLock("job");
        check(store.getExpire("locks:job") > 0, "renewLock sets the timeout");
        held.unlock();
        check(wanted.tryLock(), "the second application gets the released lock");
        wanted.unlock();
        check(!store.hasKey("locks:job"), "unlock deletes the key");
        connections.destroy();
        System.out.println("spring-integration-redis: all well");
    }
}
