package io.millrace;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;

/**
 * The base of the immutable builders for request bodies. Each setter returns a changed copy, so you
 * can share a builder between calls and threads. The broker validates the values.
 *
 * @param <T> the type of the builder
 */
public abstract class Fields<T> {
  final Map<String, Object> values;
  private final Function<Map<String, Object>, T> constructor;

  Fields(Map<String, Object> values, Function<Map<String, Object>, T> constructor) {
    this.values = values;
    this.constructor = constructor;
  }

  /**
   * Returns a copy with any field of the HTTP API set, for the fields that have no setter.
   *
   * @param field the name in the HTTP reference, such as {@code misfire}
   * @param value a string, number, boolean, list, map or null. A duration is sent as milliseconds.
   */
  public final T with(String field, Object value) {
    return constructor.apply(copyWith(values, field, value));
  }

  /**
   * Returns a copy with which a {@code set} call returns settings to their defaults.
   *
   * @param fields the names in the HTTP reference, or paths such as {@code retry.attempts}
   */
  public final T unset(String... fields) {
    return with("unset", List.of(fields));
  }

  /** Returns a copy with one field of a nested object set. */
  final T withNested(String parent, String field, Object value) {
    return with(parent, copyWith((Map<?, ?>) values.getOrDefault(parent, Map.of()), field, value));
  }

  static Object toApiValue(Object value) {
    if (value instanceof Duration duration) {
      // Rounds up, as all SDKs do.
      return Deadline.min(duration, Deadline.FOREVER)
          .plusNanos(duration.isNegative() ? 0 : 999_999)
          .toMillis();
    }
    if (value instanceof Enum<?> constant) {
      return constant.name().toLowerCase(Locale.ROOT);
    }
    return value instanceof Instant || value instanceof ZoneId ? value.toString() : value;
  }

  static Map<String, Object> copyWith(Map<?, ?> original, String field, Object value) {
    Map<String, Object> copy = new LinkedHashMap<>();
    original.forEach((name, existing) -> copy.put(name.toString(), existing));
    boolean isPast =
        field.equals("delay_ms") && value instanceof Duration delay && delay.isNegative();
    copy.put(field, toApiValue(isPast ? Duration.ZERO : value));
    return copy;
  }
}
