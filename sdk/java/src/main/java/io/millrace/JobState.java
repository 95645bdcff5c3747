package io.millrace;

/** The state of a job. A job that waits for a retry is {@link #DELAYED}. */
public enum JobState {
  WAITING,
  DELAYED,
  RUNNING,
  COMPLETED,
  FAILED,
  CANCELLED;

  /** Returns whether the job has completed, failed permanently or been cancelled. */
  public boolean isFinished() {
    return this == COMPLETED || this == FAILED || this == CANCELLED;
  }
}
