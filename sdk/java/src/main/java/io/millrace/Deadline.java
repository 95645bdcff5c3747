package io.millrace;

import java.time.Duration;

/** A point in time on the monotonic clock, {@link System#nanoTime}. */
record Deadline(long nanos) {
  /** A duration that never ends in practice, but does not overflow the clock. */
  static final Duration FOREVER = Duration.ofDays(36_500);

  static Deadline after(Duration duration) {
    return new Deadline(System.nanoTime() + min(duration, FOREVER).toNanos());
  }

  static Duration min(Duration first, Duration second) {
    return first.compareTo(second) < 0 ? first : second;
  }

  Duration remaining() {
    return Duration.ofNanos(Math.max(0, nanos - System.nanoTime()));
  }

  boolean hasPassed() {
    return remaining().isZero();
  }
}
