package io.millrace;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** A handler with the class of its payloads. */
record TypedHandler<P>(Class<P> payloadType, JobHandler<P> handler) {
  /** Converts the payload, and runs the handler inside the hook, which can be null. */
  Object handle(Attempt attempt, JobHook hook, Supplier<List<Json>> dependencyResults) throws Exception {
    var job = new RunningJob<>(attempt, attempt.job.payload().as(payloadType), dependencyResults);
    if (hook == null) {
      return handler.handle(job);
    }
    var hasSucceeded = new AtomicBoolean();
var task = new FutureTask<>(() -> { Object result = handler.handle(job); hasSucceeded.set(true); return result; });
    try {
      hook.around(job, () -> runOnce(task));
    } catch (Throwable thrown) {
      if (!hasSucceeded.get()) {
        throw thrown;
      }
      Millrace.LOG.log(Level.WARNING, "the hook failed after job {0} had succeeded: {1}", job.id(), Failure.of(thrown).stack());
    }
    Arguments.require(task.isDone(), "the worker's hook returned without calling the handler");
    return runOnce(task);
  }

  /** Runs a task unless it has already run, and returns its result or throws its exception. */
  private static Object runOnce(FutureTask<Object> task) throws Exception {
    task.run();
    try {
      return task.get();
    } catch (ExecutionException failed) {
      if (failed.getCause() instanceof Error error) {
        throw error;
      }
      throw failed.getCause() instanceof Exception cause ? cause : failed;
    }
  }
}
