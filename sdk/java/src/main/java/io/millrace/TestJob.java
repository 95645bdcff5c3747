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

  private TestJob(
      String name, P payload, int attempt, boolean isLast, String group, List<Json> results) {
    super(attemptOf(name, attempt, isLast, group, results.size()), payload, () -> results);
  }

  /** Creates the first attempt at a job without a name, a group or dependencies. */
  public static <P> TestJob<P> of(P payload) {
    return new TestJob<>(null, payload, 1, false, null, List.of());
  }

  /** Returns a copy with a job name. */
  public TestJob<P> withName(String name) {
    return new TestJob<>(
        name, payload(), attempt(), isLastAttempt(), group().orElse(null), dependencyResults());
  }

  /** Returns a copy with another attempt number. */
  public TestJob<P> withAttempt(int number) {
    return new TestJob<>(
        name(), payload(), number, isLastAttempt(), group().orElse(null), dependencyResults());
  }

  /** Returns a copy that is the job's last attempt. */
  public TestJob<P> asLastAttempt() {
    return new TestJob<>(
        name(), payload(), attempt(), true, group().orElse(null), dependencyResults());
  }

  /** Returns a copy that belongs to a group. */
  public TestJob<P> withGroup(Object group) {
    return new TestJob<>(
        name(), payload(), attempt(), isLastAttempt(), Arguments.key(group), dependencyResults());
  }

  /**
   * Returns a copy with one dependency for each result. The default mapper converts the results.
   */
  public TestJob<P> withDependencyResults(Object... results) {
    List<Json> encoded =
        Arrays.stream(results).map(result -> Codec.DEFAULT.writeValue("result", result)).toList();
    return new TestJob<>(
        name(), payload(), attempt(), isLastAttempt(), group().orElse(null), encoded);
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

  private static Attempt attemptOf(
      String name, int number, boolean isLast, String group, int dependencyCount) {
    var ids = IntStream.range(0, dependencyCount).mapToObj(index -> "dependency-" + index).toList();
    return new Attempt(
        new LeasedJob(
            "test-job",
            name,
            1,
            number,
            isLast,
            false,
            null,
            group,
            ids,
            null,
            null,
            null,
            null,
            null,
            null),
        new Lease(Duration.ofDays(365), System.nanoTime()));
  }
}
