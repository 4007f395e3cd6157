import java.time.Duration;
import java.util.Set;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.Session;
import org.springframework.session.SessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.RedisHttpSessionConfiguration;
import org.springframework.session.data.redis.config.annotation.web.http.RedisIndexedHttpSessionConfiguration;
import org.springframework.session.events.AbstractSessionEvent;

/**
 * Both repositories of Spring Session against kvs-server: CheckSpringSession HOST PORT [PASSWORD]. Exits with an error if
 * a check fails.
 */
public class CheckSpringSession {
    static final LinkedBlockingQueue<AbstractSessionEvent> EVENTS = new LinkedBlockingQueue<>();

    static void check(boolean isTrue, String what) {
        if (!isTrue) {
            System.err.println("failed: " + what);
            System.exit(1);
        }
    }

    /** Starts an application with one of Spring Session's own configurations. */
    static AnnotationConfigApplicationContext start(String[] arguments, Class<?> configuration) {
        var server = new RedisStandaloneConfiguration(arguments[0], Integer.parseInt(arguments[1]));
        server.setPassword(arguments.length > 2 ? arguments[2] : "");
        var application = new AnnotationConfigApplicationContext();
        application.registerBean(RedisConnectionFactory.class, () -> new LettuceConnectionFactory(server));
        application.register(configuration);
        application.addApplicationListener(event -> {
            if (event instanceof AbstractSessionEvent ofSession) {
                EVENTS.add(ofSession);
            }
        });
        application.refresh();
        return application;
    }

    static void expectEvent(String name, String id) throws InterruptedException {
        var event = EVENTS.poll(2, TimeUnit.MINUTES);
        check(event != null && event.getClass().getSimpleName().equals(name) && event.getSessionId().equals(id), name + ": " + event);
    }

    static <S extends Session> void attributes(SessionRepository<S> sessions) {
        S session = sessions.createSession();
        session.setAttribute("cart", Set.of("lamp"));
        session.setAttribute("coupon", 10);
        sessions.save(session);
        String before = session.getId();
        session = sessions.findById(before);
        session.removeAttribute("coupon");
        String after = session.changeSessionId();
        sessions.save(session);
        session = sessions.findById(after);
        check(sessions.findById(before) == null, "the old id is invalid");
        check(Set.of("lamp").equals(session.getAttribute("cart")) && session.getAttribute("coupon") == null, "attributes");
        sessions.deleteById(after);
        check(sessions.findById(after) == null, "a deleted session is gone");
    }

    /** The events of deleted and expired sessions come from keyspace notifications. */
    static <S extends Session> void events(FindByIndexNameSessionRepository<S> sessions) throws InterruptedException {
        for (String end : new String[] {"SessionDeletedEvent", "SessionExpiredEvent"}) {
            S session = sessions.createSession();
            session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "alice");
            sessions.save(session);
            expectEvent("SessionCreatedEvent", session.getId());
            check(sessions.findByPrincipalName("alice").keySet().equals(Set.of(session.getId())), "the sessions of a user");
            if (end.equals("SessionDeletedEvent")) {
                sessions.deleteById(session.getId());
            } else {
                session.setMaxInactiveInterval(Duration.ofSeconds(1));
                sessions.save(session);
            }
            expectEvent(end, session.getId());
            check(sessions.findByPrincipalName("alice").isEmpty(), "the user has no session left");
        }
    }

    @SuppressWarnings("unchecked")
    public static void main(String[] arguments) throws InterruptedException {
        try (var application = start(arguments, RedisHttpSessionConfiguration.class)) {
            attributes(application.getBean(SessionRepository.class));
        }
        try (var application = start(arguments, RedisIndexedHttpSessionConfiguration.class)) {
            events(application.getBean(FindByIndexNameSessionRepository.class));
            attributes(application.getBean(SessionRepository.class));
        }
        System.out.println("spring-session-data-redis: all well");
    }
}
