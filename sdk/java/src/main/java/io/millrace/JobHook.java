package io.millrace;

import java.util.concurrent.Callable;

/** Code that runs around each handler of a worker, on the handler's thread. */
@FunctionalInterface
public interface JobHook {
  /**
   * Wraps one attempt. Once the handler has run, it alone decides the outcome, so an exception
   * after a successful handler is only logged.
   *
   * @param handler runs the handler, and returns its result or throws its exception. You must call it.
   * @throws Exception to fail the attempt before the handler runs
   */
  void around(RunningJob<?> job, Callable<Object> handler) throws Exception;
}
