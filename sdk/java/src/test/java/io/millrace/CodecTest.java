package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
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

  static Stream<Object> lossyValues() {
    List<Object> cycle = new ArrayList<>();
    cycle.add(cycle);
    return Stream.of(
            Double.NaN,
            Float.NEGATIVE_INFINITY,
            new double[] {1, Double.NaN},
            new float[] {Float.NaN},
            new CompletableFuture<>(),
            Stream.of(1),
            new Object(),
            Map.of(1, "a", "1", "b"),
            cycle)
        .map(Collections::singletonList);
  }

  @ParameterizedTest(name = "{index}")
  @MethodSource("lossyValues")
  void rejectsAValueWithoutAJsonFormWithItsPath(List<Object> holder) {
    var payload = Map.of("user", Map.of("ids", List.of(1, 2, holder.get(0))));
    for (Codec codec : List.of(Codec.DEFAULT, new Codec(new ObjectMapper()))) {
      var failure =
          assertThrows(InvalidRequestException.class, () -> codec.writeValue("payload", payload));
      assertTrue(failure.getMessage().contains("payload.user.ids[2]"), failure.getMessage());
    }
  }

  @Test
  void neverRoundsAnInteger() {
    var mapper = Codec.DEFAULT.payloadMapper();
    assertEquals(9007199254740993L, new Json("9007199254740993.0", mapper).as(long.class));
    assertEquals(1, new Json("1.0", mapper).as(Integer.class));
    for (Class<?> type : List.of(int.class, Long.class)) {
      assertThrows(InvalidRequestException.class, () -> new Json("1.5", mapper).as(type));
    }
    String text = "{\"z\":[12345678901234567.89,1E+400,1.0,18446744073709551617],\"1\":0.1}";
    for (Class<?> type : List.of(Object.class, JsonNode.class)) {
      assertEquals(
          text, Codec.DEFAULT.writeValue("result", new Json(text, mapper).as(type)).toString());
    }
  }

  @Test
  void rejectsRecordTextThatUtf8WouldChange() {
    assertThrows(InvalidRequestException.class, () -> NewRecord.of(1).header("a", "\ud800"));
  }

  @Test
  void escapesALoneSurrogate() {
    assertEquals("\"\\ud800\"", Codec.DEFAULT.writeValue("payload", "\ud800").toString());
  }

  @Test
  void limitsAPayloadByItsBytes() {
    String largest = "é".repeat(Codec.EVENT_PAYLOAD_BYTES_MAX / 2 - 1);
    assertEquals("\"" + largest + "\"", Codec.DEFAULT.writeEventPayload(largest));
    for (Object payload : List.of(largest + "x", Collections.nCopies(400, largest))) {
      assertThrows(PayloadTooLargeException.class, () -> Codec.DEFAULT.writeEventPayload(payload));
    }
  }
}
