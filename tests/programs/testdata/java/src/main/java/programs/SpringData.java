package programs;

import static programs.Checks.TIMEOUT_SECONDS;
import static programs.Checks.await;
import static programs.Checks.eventually;
import static programs.Checks.expect;
import static programs.Checks.inBackground;
import static programs.Checks.next;
import static programs.Checks.step;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Supplier;
import org.springframework.core.env.Environment;
import org.springframework.data.annotation.Id;
import org.springframework.data.redis.cache.RedisCacheManager;
import org.springframework.data.redis.core.RedisHash;
import org.springframework.data.redis.core.RedisKeyValueTemplate;
import org.springframework.data.redis.core.RedisOperations;
import org.springframework.data.redis.core.SessionCallback;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.index.Indexed;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.data.redis.listener.ChannelTopic;
import org.springframework.data.redis.listener.RedisMessageListenerContainer;
import org.springframework.data.redis.repository.support.RedisRepositoryFactory;
import org.springframework.data.repository.CrudRepository;

/** The part of {@link SpringApp} that uses Spring Data Redis. */
final class SpringData {
  private static final int KEYS = 200;

  @RedisHash("people")
  record Person(@Id String id, @Indexed String city) {}

  interface People extends CrudRepository<Person, String> {
    List<Person> findByCity(String city);
  }

  private final StringRedisTemplate redis;
  private final RedisKeyValueTemplate objects;
  private final boolean cluster;

  SpringData(StringRedisTemplate redis, RedisKeyValueTemplate objects, Environment settings) {
    this.redis = redis;
    this.objects = objects;
    this.cluster = settings.containsProperty("spring.data.redis.cluster.nodes");
  }

  void run() {
    step("template", this::template);
    if (!cluster) { // Spring has no transactions in cluster mode, and pipelines only with Lettuce
      step("pipeline", this::pipeline);
      step("transaction", this::transaction);
    }
    step("script", this::script);
    step("listener", this::listener);
    step("blocking", this::blocking);
    step("cache", this::cache);
    step("repository", this::repository);
  }

  private void template() {
    expect(redis.opsForValue().setIfAbsent("lock", "mine", Duration.ofMinutes(10)), true);
    expect(redis.opsForValue().setIfAbsent("lock", "yours", Duration.ofMinutes(10)), false);
    redis.opsForHash().putAll("user", Map.of("name", "Ada"));
    expect(redis.opsForHash().entries("user"), Map.of("name", "Ada"));
  }

  /** Runs commands of the template on one connection. */
  private static SessionCallback<Object> session(Supplier<Object> commands) {
    return new SessionCallback<>() {
      @Override
      public <K, V> Object execute(RedisOperations<K, V> operations) {
        return commands.get();
      }
    };
  }

  private void pipeline() {
    var replies =
        redis.executePipelined(
            session(() -> {
              for (int i = 0; i < KEYS; i++) {
                redis.opsForValue().increment("page:" + i, i);
              }
              return null;
            }));
    for (int i = 0; i < KEYS; i++) {
      expect(replies.get(i), (long) i);
    }
  }

  private void transaction() {
    var replies =
        redis.execute(
            session(() -> {
              redis.watch("{account}:from");
              redis.multi();
              redis.opsForValue().decrement("{account}:from", 5);
              redis.opsForValue().increment("{account}:to", 5);
              return redis.exec();
            }));
    expect(replies, List.of(-5L, 5L));
  }

  private void script() {
    var script = RedisScript.of("return redis.call('INCRBY', KEYS[1], ARGV[1])", Long.class);
    for (String key : List.of("a", "b", "c")) { // a key in each third of the slots
      expect(redis.execute(script, List.of(key), "7"), 7L);
    }
  }

  private void listener() throws Exception {
    var messages = new LinkedBlockingQueue<String>();
    var container = new RedisMessageListenerContainer();
    container.setConnectionFactory(redis.getRequiredConnectionFactory());
    container.setMaxSubscriptionRegistrationWaitingTime(TIMEOUT_SECONDS * 1000);
    container.addMessageListener(
        (message, pattern) -> messages.add(message.toString()), ChannelTopic.of("news"));
    container.afterPropertiesSet();
    container.start();
    redis.convertAndSend("news", "hello");
    expect(next(messages), "hello");
    container.destroy();
  }

  private void blocking() throws Exception {
    var timeout = Duration.ofSeconds(TIMEOUT_SECONDS);
    var job = inBackground(() -> redis.opsForList().leftPop("jobs", timeout));
    expect(redis.opsForList().leftPop("nothing", Duration.ofSeconds(1)), null);
    redis.opsForList().rightPush("jobs", "mail");
    expect(await(job), "mail");
  }

  /** Spring's cache writes in the background. */
  private void cache() throws Exception {
    var cache = RedisCacheManager.create(redis.getRequiredConnectionFactory()).getCache("prices");
    for (String item : List.of("tea", "milk", "bread")) {
      cache.put(item, 1);
      eventually(() -> cache.get(item, Integer.class), 1);
    }
    cache.clear();
    for (String item : List.of("tea", "milk", "bread")) {
      eventually(() -> cache.get(item), null);
    }
  }

  private void repository() {
    var people = new RedisRepositoryFactory(objects).getRepository(People.class);
    people.saveAll(List.of(new Person("ada", "London"), new Person("grace", "London")));
    people.save(new Person("grace", "Arlington"));
    expect(people.findByCity("London"), List.of(new Person("ada", "London")));
    people.deleteById("ada");
    expect(people.count(), 1L);
    people.deleteAll();
    expect(people.findByCity("Arlington"), List.of());
  }
}
