package io.millrace;

import java.time.Duration;

/** Thrown by a job handler to run its job again after a delay, without using an attempt. */
public final class SnoozeException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final Duration delay;

  /**
   * Creates an exception that delays the job.
   *
   * @throws InvalidRequestException if the delay is negative or longer than 366 days
   */
  public SnoozeException(Duration delay) {
    super("the job was snoozed for " + delay);
    Arguments.require(
        !delay.isNegative() && delay.compareTo(Duration.ofDays(366)) <= 0,
        "the snooze delay must be from 0 to 366 days, but is " + delay);
    this.delay = delay;
  }

  /** Returns how long the job waits before a worker can take it again. */
  public Duration delay() {
    return delay;
  }
}
