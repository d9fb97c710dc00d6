package clients;

/** Repeats a step on its own thread, with a short pause. It reports errors and continues. */
final class Loop {
  private static final int PAUSE_MILLIS = 50;

  /** One iteration. */
  interface Step {
    void run() throws InterruptedException;
  }

  private Loop() {}

  static void start(Step step) {
    new Thread(() -> repeat(step)).start();
  }

  private static void repeat(Step step) {
    try {
      while (true) {
        try {
          step.run();
        } catch (RuntimeException e) {
          Harness.sayError(e);
        }
        Thread.sleep(PAUSE_MILLIS);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
