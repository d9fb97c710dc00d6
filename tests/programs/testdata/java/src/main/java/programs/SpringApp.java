package programs;

import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;

/**
 * A Spring Boot application that uses Spring Data Redis and Spring Session. Its arguments are
 * ordinary Spring properties, which must select the indexed session repository.
 */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
@Import({SpringData.class, SpringSessions.class})
class SpringApp {
  public static void main(String[] args) {
    Checks.program(() -> {
      var application = new SpringApplication(SpringApp.class);
      application.setDefaultProperties(
          Map.of(
              "server.address",
              "127.0.0.1",
              "server.port",
              "0",
              "spring.data.redis.timeout",
              Checks.TIMEOUT_SECONDS + "s",
              "spring.main.banner-mode",
              "off"));
      var context = application.run(args);
      context.getBean(SpringData.class).run();
      context.getBean(SpringSessions.class).run();
    });
  }
}
