package io.millrace;

/**
 * The outcome of a bulk action, such as {@link Jobs#retryMany}.
 *
 * @param changed the number of jobs that the action changed, or would change in a dry run
 * @param skipped the number of selected jobs whose state did not allow the action
 */
public record BulkResult(long changed, long skipped) {}
