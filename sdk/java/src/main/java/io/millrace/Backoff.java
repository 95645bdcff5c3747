package io.millrace;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Supplier;

/** Exponential backoff with jitter, from 25 ms to 1 s. */
final class Backoff {
  private long delayMs = 25;

  Duration next() {
    long jitteredMs = ThreadLocalRandom.current().nextLong(delayMs / 2, delayMs);
    delayMs = Math.min(delayMs * 2, 1_000);
    return Duration.ofMillis(jitteredMs);
  }

  /** Repeats a call until it succeeds, fails permanently or is interrupted. */
  static <T> T outlastOutage(String action, Supplier<T> call) {
    var backoff = new Backoff();
    for (Level level = Level.WARNING; ; level = Level.DEBUG) {
      try {
        return call.get();
      } catch (MillraceException failure) {
        if (!failure.isTransient()) {
          throw failure;
        }
        Millrace.LOG.log(level, "failed to {0}, retrying: {1}", action, failure.detail());
        Threads.sleep(backoff.next());
      }
    }
  }
}
