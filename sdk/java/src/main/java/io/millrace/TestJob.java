package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.stream.IntStream;

/**
 * A job for testing a handler without a broker. It records the handler's progress and log lines.
 *
 * @param <P> the type of the payload
 */
public final class TestJob<P> extends RunningJob<P> {
  private final List<Double> progressValues = new CopyOnWriteArrayList<>();
  private final List<String> logLines = new CopyOnWriteArrayList<>();

  private final Consumer<Settings> changes;

  private static final class Settings {
    String name;
    int attempt = 1;
    Integer maxAttempts;
    boolean isLast;
    Instant enqueuedAt;
    String group;
    List<Json> results = List.of();
  }

  private TestJob(P payload, Consumer<Settings> changes, Settings settings) {
    super(attemptOf(settings), payload, () -> settings.results);
    this.changes = changes;
  }

  /** Creates the first of 3 attempts at a job without a name, a group or dependencies. */
  public static <P> TestJob<P> of(P payload) {
    return new TestJob<>(payload, settings -> {}, new Settings()).withEnqueuedAt(Instant.now());
  }

  /** Returns a copy with a job name. */
  public TestJob<P> withName(String name) {
    return with(settings -> settings.name = name);
  }

  /** Returns a copy with another attempt number. */
  public TestJob<P> withAttempt(int number) {
    return with(settings -> settings.attempt = number);
  }

  /**
   * Returns a copy with a maximum number of attempts. Default: 3, or one more than the attempt
   * number.
   */
  public TestJob<P> withMaxAttempts(int count) {
    return with(settings -> settings.maxAttempts = count);
  }

  /** Returns a copy that is the job's last attempt. */
  public TestJob<P> asLastAttempt() {
    return with(settings -> settings.isLast = true);
  }

  /** Returns a copy that was enqueued at another time. */
  public TestJob<P> withEnqueuedAt(Instant time) {
    return with(settings -> settings.enqueuedAt = time);
  }

  /** Returns a copy that belongs to a group. */
  public TestJob<P> withGroup(Object group) {
    return with(settings -> settings.group = Arguments.key(group));
  }

  /**
   * Returns a copy with one dependency for each result. The default mapper converts the results.
   */
  public TestJob<P> withDependencyResults(Object... results) {
    List<Json> encoded =
        Arrays.stream(results).map(result -> Codec.DEFAULT.writeValue("result", result)).toList();
    return with(settings -> settings.results = encoded);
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

  private TestJob<P> with(Consumer<Settings> change) {
    var settings = new Settings();
    changes.andThen(change).accept(settings);
    return new TestJob<>(payload(), changes.andThen(change), settings);
  }

  private static Attempt attemptOf(Settings settings) {
    var ids =
        IntStream.range(0, settings.results.size())
            .mapToObj(index -> "dependency-" + index)
            .toList();
    int number = settings.attempt;
    int maxAttempts =
        Objects.requireNonNullElse(
            settings.maxAttempts, settings.isLast ? number : Math.max(3, number + 1));
    return new Attempt(
        new LeasedJob(
            "test-job",
            settings.name,
            1,
            number,
            maxAttempts,
            settings.isLast || number >= maxAttempts,
            false,
            settings.enqueuedAt,
            null,
            settings.group,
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
