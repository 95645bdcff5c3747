package io.millrace;

/**
 * Runs one attempt at a job. A job can run more than once, so make its effects idempotent.
 *
 * @param <P> the type of the payload
 */
@FunctionalInterface
public interface JobHandler<P> {
  /**
   * Does the work. The thread is interrupted if the lease is lost, the job is cancelled or times
   * out, or the worker's stop timeout ends.
   *
   * @return the job's result: null, or up to 16 MiB of JSON by default. A future fails the job.
   *     With any other value, the job completes without a result.
   * @throws NonRetryableException to fail the job permanently
   * @throws SnoozeException to run the job again later, without using an attempt
   * @throws Exception to fail this attempt
   */
  Object handle(RunningJob<P> job) throws Exception;
}
