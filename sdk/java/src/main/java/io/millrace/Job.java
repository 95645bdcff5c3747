package io.millrace;

import java.time.Instant;

/**
 * A stored job with its payload and outcome.
 *
 * @param attempt the number of attempts started so far
 * @param result the handler's return value, or JSON null if the job has not completed
 * @param error the error of the latest failed attempt, or null
 * @param dueAt when a delayed job becomes available, or null in other states
 * @param endedAt when the job finished, or null
 */
public record Job(
    String id,
    String queue,
    JobState state,
    int priority,
    int attempt,
    Json payload,
    Json result,
    String error,
    Instant enqueuedAt,
    Instant dueAt,
    Instant endedAt) {}
