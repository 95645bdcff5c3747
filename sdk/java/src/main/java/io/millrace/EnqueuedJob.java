package io.millrace;

/**
 * A job that is stored durably.
 *
 * @param duplicate whether {@code id} is an existing job with the same deduplication ID. With {@link NewJob#debounce}, that job was replaced.
 */
public record EnqueuedJob(String id, boolean duplicate) {}
