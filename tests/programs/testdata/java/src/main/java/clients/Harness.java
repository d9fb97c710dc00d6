package clients;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.util.Collection;
import java.util.function.Consumer;
import java.util.stream.Stream;

/** Exchanges lines with the harness, on standard input and output. */
public final class Harness {
  /** The script that every driver runs. */
  static final String SCRIPT = "return redis.call('INCRBY', KEYS[1], ARGV[1])";

  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

  private Harness() {}

  /** Prints one line. The elements of a collection become separate words. */
  public static void say(Object... words) {
    OUT.println(
        Stream.of(words)
            .<Object>flatMap(word -> word instanceof Collection<?> c ? c.stream() : Stream.of(word))
            .map(String::valueOf)
            .collect(joining(" ")));
  }

  /** Prints the version in the name of the jar that contains a class. */
  static void sayVersion(Class<?> library) {
    var jar = Path.of(library.getProtectionDomain().getCodeSource().getLocation().getPath());
    say("version", jar.getFileName().toString().replaceAll("^\\D+|\\D+$", ""));
  }

  /** Prints ready, and calls handle with each line of input. It exits when the input ends. */
  static void listen(Consumer<String> handle) throws IOException {
    say("ready");
    try (var in = new BufferedReader(new InputStreamReader(System.in, UTF_8))) {
      in.lines().forEach(handle);
    }
    System.exit(0);
  }

  /** Calls write with each number that the harness sends, and prints the result. */
  static void serve(Consumer<String> write) throws IOException {
    listen(number -> {
      try {
        write.accept(number);
        say("ok");
      } catch (RuntimeException e) {
        sayError(e);
      }
    });
  }

  static void sayError(Exception e) {
    say("error", e.toString().replaceAll("\\s+", " "));
  }
}
