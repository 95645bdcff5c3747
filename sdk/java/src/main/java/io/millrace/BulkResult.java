package io.millrace;

/**
 * The outcome of a bulk action, such as {@link Jobs#retryMany}.
 *
 * @param changed the number of jobs that the action changed, or would change in a dry run
 * @param skipped the number of selected jobs whose state did not allow the action
 * @param selection for a dry run, the value for {@link JobFilter#selection}, and otherwise null
 */
public record BulkResult(long changed, long skipped, String selection) {
  /** Creates the outcome of an action that is not a dry run. */
  public BulkResult(long changed, long skipped) {
    this(changed, skipped, null);
  }
}
