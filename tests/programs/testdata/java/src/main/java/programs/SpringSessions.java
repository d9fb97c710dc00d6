package programs;

import static org.springframework.session.FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME;
import static programs.Checks.eventually;
import static programs.Checks.expect;
import static programs.Checks.step;

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.CookieManager;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Collections;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.session.Session;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.events.AbstractSessionEvent;

/** The part of {@link SpringApp} that uses Spring Session: a web site, and its visitors. */
final class SpringSessions {
  private final RedisIndexedSessionRepository sessions;
  private final Environment settings;
  private final Set<String> events = ConcurrentHashMap.newKeySet();

  SpringSessions(RedisIndexedSessionRepository sessions, Environment settings) {
    this.sessions = sessions;
    this.settings = settings;
  }

  /** Replies with the session's ID. */
  private static final class Site extends HttpServlet {
    private static final long serialVersionUID = 1;

    @Override
    protected void doGet(HttpServletRequest request, HttpServletResponse response)
        throws IOException {
      var session = request.getSession();
      switch (request.getRequestURI()) {
        case "/login" -> {
          request.changeSessionId(); // as Spring Security does
          session.setAttribute(PRINCIPAL_NAME_INDEX_NAME, request.getQueryString());
        }
        case "/logout" -> session.invalidate();
        case "/leave" -> session.setMaxInactiveInterval(2);
        default -> session.setAttribute("cart", "tea");
      }
      response.getWriter().print(session.getId());
    }
  }

  @Bean
  static ServletRegistrationBean<HttpServlet> site() {
    return new ServletRegistrationBean<>(new Site(), "/*");
  }

  @EventListener
  void record(AbstractSessionEvent event) {
    events.add(event.getClass().getSimpleName() + " " + event.getSessionId());
  }

  void run() {
    step("session login and logout", this::loginAndLogout);
    if (settings.getProperty("failover", Boolean.class, false)) {
      step("session failover", this::failover);
    }
    step("session expiry", this::expiry);
  }

  private void loginAndLogout() throws Exception {
    var browser = browser();
    String id = login(browser, "ada");
    get(browser, "/logout");
    expectNotification("SessionDeletedEvent " + id);
    eventually(() -> sessions.findByPrincipalName("ada").keySet(), Set.of());
  }

  private void expiry() throws Exception {
    var browser = browser();
    String id = login(browser, "grace");
    get(browser, "/leave");
    expectNotification("SessionExpiredEvent " + id);
    eventually(() -> sessions.findById(id), null);
  }

  /** Waits for an event that Spring derives from a keyspace notification. */
  private void expectNotification(String event) throws Exception {
    if (settings.getProperty("notifications", Boolean.class, true)) {
      eventually(() -> events.contains(event), true);
    }
  }

  /** Prints a line when the leader should fail, and continues when standard input ends. */
  private void failover() throws Exception {
    var browser = browser();
    String id = login(browser, "edsger");
    System.out.println("waiting for a failover");
    System.in.readAllBytes();
    eventually(() -> send(browser, "/shop").body(), id);
    // Events are not stored, so those before the listener has subscribed again are lost.
    var created = new HashSet<String>();
    eventually(
        () -> {
          created.add("SessionCreatedEvent " + send(browser(), "/shop").body());
          return Collections.disjoint(created, events);
        },
        false);
  }

  /** Fills a cart, logs in, and returns the ID that the session has then. */
  private String login(HttpClient browser, String user) throws Exception {
    String anonymous = get(browser, "/shop");
    eventually(() -> events.contains("SessionCreatedEvent " + anonymous), true);
    String id = get(browser, "/login?" + user);
    expect(sessions.findById(anonymous), null);
    expect(((Session) sessions.findById(id)).getAttribute("cart"), "tea");
    expect(sessions.findByPrincipalName(user).keySet(), Set.of(id));
    return id;
  }

  private static HttpClient browser() {
    return HttpClient.newBuilder().cookieHandler(new CookieManager()).build();
  }

  private String get(HttpClient browser, String path) throws Exception {
    var response = send(browser, path);
    expect(response.statusCode(), 200);
    return response.body();
  }

  private HttpResponse<String> send(HttpClient browser, String path) throws Exception {
    var url = URI.create("http://127.0.0.1:" + settings.getProperty("local.server.port") + path);
    return browser.send(HttpRequest.newBuilder(url).build(), BodyHandlers.ofString());
  }
}
