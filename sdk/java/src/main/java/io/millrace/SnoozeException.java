package io.millrace;

import java.time.Duration;

/** Thrown by a job handler to run its job again after a delay, without using an attempt. */
public final class SnoozeException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final Duration delay;

  /**
   * Creates an exception that delays the job. A negative delay counts as zero.
   *
   * @throws InvalidRequestException if the delay is longer than 366 days
   */
  public SnoozeException(Duration delay) {
    super("the job was snoozed for " + delay);
    Arguments.require(
        delay.compareTo(Duration.ofDays(366)) <= 0,
        "the snooze delay must be at most 366 days, but is " + delay);
    this.delay = delay.isNegative() ? Duration.ZERO : delay;
  }

  /** Returns how long the job waits before a worker can take it again. */
  public Duration delay() {
    return delay;
  }
}
