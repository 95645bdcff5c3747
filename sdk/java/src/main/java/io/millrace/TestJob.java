package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;

/**
 * A job for testing a handler without a broker. It records the handler's progress and log lines.
 *
 * @param <P> the type of the payload
 */
public final class TestJob<P> extends RunningJob<P> {
  private final List<Double> progressValues = new CopyOnWriteArrayList<>();
  private final List<String> logLines = new CopyOnWriteArrayList<>();

  private TestJob(P payload, int attempt, String group, List<Json> results) {
    super(attemptOf(attempt, group, results.size()), payload, () -> results);
  }

  /** Creates the first attempt at a job without a group or dependencies. */
  public static <P> TestJob<P> of(P payload) {
    return new TestJob<>(payload, 1, null, List.of());
  }

  /** Returns a copy with another attempt number. */
  public TestJob<P> withAttempt(int number) {
    return new TestJob<>(payload(), number, group().orElse(null), dependencyResults());
  }

  /** Returns a copy that belongs to a group. */
  public TestJob<P> withGroup(String group) {
    return new TestJob<>(payload(), attempt(), group, dependencyResults());
  }

  /**
   * Returns a copy with one dependency for each result. The default mapper converts the results.
   */
  public TestJob<P> withDependencyResults(Object... results) {
    List<Json> encoded =
        Arrays.stream(results).map(result -> Codec.DEFAULT.writeValue("result", result)).toList();
    return new TestJob<>(payload(), attempt(), group().orElse(null), encoded);
  }

  @Override
  public void progress(double percent) {
    progressValues.add(percent);
  }

  @Override
  public void log(String line) {
    logLines.add(String.valueOf(line));
  }

  /** Returns the values that the handler has passed to {@link #progress}, in order. */
  public List<Double> progressValues() {
    return List.copyOf(progressValues);
  }

  /** Returns the lines that the handler has passed to {@link #log}, in order. */
  public List<String> logLines() {
    return List.copyOf(logLines);
  }

  private static Attempt attemptOf(int number, String group, int dependencyCount) {
    var ids = IntStream.range(0, dependencyCount).mapToObj(index -> "dependency-" + index).toList();
    return new Attempt(
        new LeasedJob("test-job", 1, number, null, group, ids, null, null, null, null, null, null),
        new Lease(Duration.ofDays(365), System.nanoTime()));
  }
}
