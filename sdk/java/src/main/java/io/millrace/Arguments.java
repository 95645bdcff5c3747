package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigInteger;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.HexFormat;
import java.util.UUID;

/** Checks of arguments that the broker never sees, or sees only later from a background thread. */
final class Arguments {
  private Arguments() {}

  static MillraceException invalid(String message) {
    return new InvalidRequestException(Problem.local(message));
  }

  static void require(boolean condition, String message) {
    if (!condition) {
      throw invalid(message);
    }
  }

  /** Rejects a filter without a value, because it could select everything. */
  static void requireFilter(String field, Object value) {
    // An empty name or error type selects the jobs without one.
    boolean isEmpty = "".equals(value) && !field.matches("name|error_type");
    if (value == null || isEmpty) {
      throw invalid("the filter's " + Problem.optionAt(field) + " must not be null or empty");
    }
  }

  /** Returns the text of a key, group or tenant. Null stays null. */
  static String key(Object key) {
    if (key == null) {
      return null;
    }
    boolean isInteger =
        key instanceof Long
            || key instanceof Integer
            || key instanceof Short
            || key instanceof BigInteger;
    if (isInteger || key instanceof String || key instanceof UUID) {
      return key.toString();
    }
    throw invalid(
        "a key, group or tenant must be a string, an integer or a UUID; got " + key.getClass());
  }

  /** Returns the Idempotency-Key header for a caller's key, as all SDKs compute it, or null. */
  static String keyHeader(String kind, String scope, Object key) {
    return key == null ? null : kind + ":" + digest(scope, key);
  }

  static String digest(String scope, Object key) {
    require(!"".equals(key), "the idempotency key must not be empty");
    byte[] scoped = (scope + "\n" + key(key)).getBytes(UTF_8);
    try {
      return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(scoped));
    } catch (NoSuchAlgorithmException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  static Duration duration(String name, Duration value, Duration min) {
    require(
        value.compareTo(min) >= 0 && value.compareTo(Duration.ofDays(1)) <= 0,
        "%s must be from %d ms to 1 day, but is %s".formatted(name, min.toMillis(), value));
    return value;
  }
}
