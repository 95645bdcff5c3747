package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.core.type.TypeReference;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class CodecTest {
  record Order(long orderId, Instant placedAt) {}

  static Stream<String> payloads() {
    return Stream.of(
        "null",
        "true",
        "-0",
        "1.0",
        "1e999",
        "9".repeat(5_000),
        "\"é😀\\n\\ud800\"",
        "[ ]",
        "{\"a\":1, \"a\":2}",
        "{\"" + "k".repeat(100_000) + "\":0}");
  }

  @ParameterizedTest(name = "{index}")
  @MethodSource("payloads")
  void preservesTheTextOfAPayload(String text) {
    Job job =
        Codec.DEFAULT.read("{\"payload\": %s ,\"result\":%s}".formatted(text, text), Job.class);
    assertEquals(text, job.payload().toString());
    assertEquals(text, Codec.DEFAULT.writeValue("result", job.result()).toString());
  }

  @Test
  void convertsRecordsWithoutRenamingTheirFields() {
    var orders = List.of(new Order(Long.MAX_VALUE, Instant.EPOCH));
    Json json = Codec.DEFAULT.writeValue("payload", orders);
    assertEquals(
        "[{\"orderId\":9223372036854775807,\"placedAt\":\"1970-01-01T00:00:00Z\"}]",
        json.toString());
    assertEquals(orders, json.as(new TypeReference<List<Order>>() {}));
    assertThrows(InvalidRequestException.class, () -> json.as(Order.class));
  }

  @Test
  void escapesALoneSurrogate() {
    assertEquals("\"\\ud800\"", Codec.DEFAULT.writeValue("payload", "\ud800").toString());
  }

  @Test
  void limitsAPayloadByItsBytes() {
    String largest = "é".repeat(Codec.PAYLOAD_BYTES_MAX / 2 - 1);
    assertEquals(largest, Codec.DEFAULT.writeValue("payload", largest).as(String.class));
    for (Object payload : List.of(largest + "x", Collections.nCopies(400, largest))) {
      assertThrows(
          PayloadTooLargeException.class, () -> Codec.DEFAULT.writeValue("payload", payload));
    }
  }
}
