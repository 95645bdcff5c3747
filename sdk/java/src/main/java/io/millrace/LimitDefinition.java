package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** The settings of a rate limit. Immutable: each setter returns a copy. */
public final class LimitDefinition extends Fields<LimitDefinition> {
  private LimitDefinition(Map<String, Object> values) {
    super(values, LimitDefinition::new);
  }

  /** Allows each key {@code limit} units per window. The window is from 1 ms to 366 days. */
  public static LimitDefinition of(long limit, Duration window) {
    return new LimitDefinition(Map.of()).with("limit", limit).with("window", format(window));
  }

  /**
   * Allows each key {@code limit} requests in progress. An unreleased slot is freed after {@code
   * lease}.
   */
  public static LimitDefinition concurrency(int limit, Duration lease) {
    return new LimitDefinition(Map.of())
        .algorithm(Limit.Algorithm.CONCURRENCY)
        .with("limit", limit)
        .with("lease", format(lease));
  }

  /** Sets the algorithm. Default: token bucket. */
  public LimitDefinition algorithm(Limit.Algorithm algorithm) {
    return with("algorithm", algorithm);
  }

  /** Sets how many units a bucket allows at once. Default: the limit, or 1 for a leaky bucket. */
  public LimitDefinition burst(int units) {
    return with("burst", units);
  }

  /** Sets whether the limit allows everything and only counts denials. Default: false. */
  public LimitDefinition shadow(boolean isShadow) {
    return with("shadow", isShadow);
  }

  /** Applies the limit to descriptors with these attributes. {@code *} is a wildcard. */
  public LimitDefinition match(Map<String, String> patterns) {
    return with("match", Map.copyOf(patterns));
  }

  /** Skips other limits for the descriptors that this limit matches. */
  public LimitDefinition replaces(String... names) {
    return with("replaces", List.of(names));
  }

  /** Formats a duration in the largest unit that divides it, such as {@code 90s}. */
  static String format(Duration duration) {
    String[] units = {"ms", "s", "m", "h", "d"};
    int[] factors = {1_000, 60, 60, 24};
    long amount = duration.toMillis();
    int index = 0;
    while (index < factors.length && amount % factors[index] == 0) {
      amount /= factors[index++];
    }
    return amount + units[index];
  }
}
