package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Instant;

/**
 * One attempt at a job. The error fields are null if they do not apply.
 *
 * @param attempt the number of the attempt. A lost lease that uses no attempt repeats the number.
 * @param owner the name of the worker
 * @param endedAt when the attempt ended, or null if it is running
 * @param errorCause the errors that caused the error, one per line
 * @param progress the last progress that the handler reported, in percent, or null
 * @param log the last lines that the handler logged, separated by line feeds
 */
public record JobAttempt(
    int attempt,
    Outcome outcome,
    String owner,
    Instant startedAt,
    Instant endedAt,
    String error,
    String errorType,
    String errorCause,
    String errorStack,
    Double progress,
    String log) {
  /** How an attempt ended, or that it is running. */
  public enum Outcome {
    RUNNING,
    COMPLETED,
    FAILED,
    @JsonProperty("timed-out")
    TIMED_OUT,
    @JsonProperty("lease-lost")
    LEASE_LOST,
    CANCELLED
  }
}
