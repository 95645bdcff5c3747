package io.millrace;

import java.time.Instant;

/** A {@link Job} with only its state and times. */
public record JobSummary(
    String id,
    String queue,
    JobState state,
    int priority,
    int attempt,
    Instant enqueuedAt,
    Instant dueAt,
    Instant endedAt) {}
