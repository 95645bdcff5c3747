package io.millrace;

import java.util.concurrent.Callable;

/** Code that runs around each handler of a worker, on the handler's thread. */
@FunctionalInterface
public interface JobHook {
  /**
   * Wraps one attempt. It can replace the handler's exception, but not suppress it. An exception
   * after a successful handler is only logged.
   *
   * @param handler runs the handler, and returns its result or throws its exception. You must call it.
   * @throws Exception to fail the attempt, unless the handler has succeeded
   */
  void around(RunningJob<?> job, Callable<Object> handler) throws Exception;
}
