package io.millrace;

/**
 * The state of a job. A job that waits for a retry is {@link #DELAYED}, and one that waits for its
 * dependencies is {@link #BLOCKED}.
 */
public enum JobState {
  WAITING,
  DELAYED,
  BLOCKED,
  RUNNING,
  COMPLETED,
  FAILED,
  CANCELLED;

  /** Returns whether the job has completed, failed permanently or been cancelled. */
  public boolean isFinished() {
    return this == COMPLETED || this == FAILED || this == CANCELLED;
  }
}
