package io.millrace;

/**
 * A job that is stored durably.
 *
 * @param duplicate whether {@code id} is an existing job with the same deduplication ID
 */
public record EnqueuedJob(String id, boolean duplicate) {}
