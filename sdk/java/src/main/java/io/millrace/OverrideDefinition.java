package io.millrace;

import java.time.Duration;
import java.util.Map;

/** A higher or lower rate limit for one key. Immutable: each setter returns a copy. */
public final class OverrideDefinition extends Fields<OverrideDefinition> {
  private OverrideDefinition(Map<String, Object> values) {
    super(values, OverrideDefinition::new);
  }

  /** Allows the key {@code limit} units, with the window and algorithm of its rate limit. */
  public static OverrideDefinition of(long limit) {
    return new OverrideDefinition(Map.of()).with("limit", limit);
  }

  /** Sets how many units a bucket allows at once. Default: the rate limit's, in proportion. */
  public OverrideDefinition burst(int units) {
    return with("burst", units);
  }

  /** Deletes the override after a duration of up to 366 days. Default: never. */
  public OverrideDefinition expiresIn(Duration duration) {
    return with("expires_in", LimitDefinition.format(duration));
  }
}
