package io.millrace;

import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/** A value with options, for {@link Records#publish}. Immutable: each setter returns a copy. */
public final class NewRecord extends Fields<NewRecord> {
  private NewRecord(Map<String, Object> values) {
    super(values, NewRecord::new);
  }

  /**
   * Creates a record. A string or bytes are stored unchanged, null as a tombstone, and other values
   * as JSON.
   */
  public static NewRecord of(Object value) {
    return new NewRecord(Collections.singletonMap("value", value));
  }

  /** Sets the key, which selects the partition: a string, an integer, a UUID or bytes. */
  public NewRecord key(Object key) {
    return with("key", contentOf(key));
  }

  /** Adds a header. Its value has the same types as a key. */
  public NewRecord header(String name, Object value) {
    List<Object> headers = new ArrayList<>((List<?>) values.getOrDefault("headers", List.of()));
    headers.add(copyWith(Map.of("key", contentOf(name)), "value", contentOf(value)));
    return with("headers", headers);
  }

  static Object contentOf(Object value) {
    Arguments.require(
        !(value instanceof String text && Codec.LONE_SURROGATE.matcher(text).find()),
        "the record has an unpaired surrogate: use valid Unicode, or bytes");
    return value instanceof byte[] bytes
        ? Map.of("base64", Base64.getEncoder().encodeToString(bytes))
        : Arguments.key(value);
  }
}
