package programs;

import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;

/** Runs a program's steps, and prints a line for each. A failed step does not stop the others. */
final class Checks {
  /** How long a program waits for something that must happen. It suits a loaded machine. */
  static final int TIMEOUT_SECONDS = 30;

  interface Step {
    void run() throws Exception;
  }

  private static boolean failed;

  private Checks() {}

  /** Runs a program and exits, without waiting for the threads of its libraries. */
  static void program(Step body) {
    step("program", body);
    System.exit(failed ? 1 : 0);
  }

  static void step(String name, Step step) {
    try {
      step.run();
      System.out.println("ok " + name);
    } catch (Exception | AssertionError e) {
      failed = true;
      System.out.println("FAILED " + name);
      e.printStackTrace(System.out);
    }
  }

  static void expect(Object got, Object want) {
    if (!Objects.equals(got, want)) {
      throw new AssertionError("got " + got + ", want " + want);
    }
  }

  static void eventually(Callable<Object> read, Object want) throws Exception {
    long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
    Object got;
    while (!Objects.equals(got = read.call(), want) && System.nanoTime() < deadline) {
      Thread.sleep(20);
    }
    expect(got, want);
  }

  /** Returns the next element, or null if none arrives in time. */
  static <T> T next(BlockingQueue<T> queue) throws InterruptedException {
    return queue.poll(TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  static <T> T await(Future<T> future) throws Exception {
    return future.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  static <T> Future<T> inBackground(Callable<T> task) {
    var future = new FutureTask<>(task);
    new Thread(future).start();
    return future;
  }
}
