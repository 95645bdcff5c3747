package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import java.io.IOException;
import java.io.StringWriter;
import java.time.Duration;
import java.util.regex.Pattern;

/** Converts to and from JSON. The application's mapper handles only payloads and results. */
record Codec(ObjectMapper payloadMapper) {
  /** No broker accepts a larger payload or result. Each enforces its own, lower limit. */
  static final int PAYLOAD_BYTES_MAX = 64 * 1024 * 1024;

  static final int EVENT_PAYLOAD_BYTES_MAX = 256 * 1024;
  static final int BODY_BYTES_MAX = 1024 * 1024;

  /** Skips any payload that the broker accepts, so that one payload cannot fail a whole batch. */
  private static final JsonFactory TOLERANT_PARSERS =
      JsonFactory.builder()
          .disable(JsonFactory.Feature.CANONICALIZE_FIELD_NAMES)
          .streamReadConstraints(
              StreamReadConstraints.builder()
                  .maxNumberLength(PAYLOAD_BYTES_MAX)
                  .maxStringLength(PAYLOAD_BYTES_MAX)
                  .maxNameLength(PAYLOAD_BYTES_MAX)
                  .build())
          .build();

  /** The mapper for the messages of the HTTP API. */
  static final ObjectMapper API =
      JsonMapper.builder(TOLERANT_PARSERS)
          .propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .enable(DeserializationFeature.READ_UNKNOWN_ENUM_VALUES_AS_NULL)
          .enable(MapperFeature.ACCEPT_CASE_INSENSITIVE_ENUMS)
          .addModule(new JavaTimeModule())
          .addModule(
              new SimpleModule()
                  .addDeserializer(Duration.class, new MillisReader())
                  .addDeserializer(Json.class, new ExactReader()))
          .build();

  static final Codec DEFAULT =
      new Codec(
          JsonMapper.builder()
              .addModule(new JavaTimeModule())
              .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
              .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
              .build());

  static final Pattern LONE_SURROGATE = Pattern.compile("\\p{Cs}");

  /** Serializes a payload or result. {@code role} names the value in errors. */
  Json writeValue(String role, Object value) {
    return new Json(write(payloadMapper, role, value, PAYLOAD_BYTES_MAX), payloadMapper);
  }

  String writeEventPayload(Object value) {
    return write(payloadMapper, "payload", value, EVENT_PAYLOAD_BYTES_MAX);
  }

  String writeRecordValue(Object value) {
    return write(payloadMapper, "value", value, BODY_BYTES_MAX);
  }

  static String writeBody(Object body) {
    return write(API, "request", body, BODY_BYTES_MAX);
  }

  static String writeJobsBody(Object body) {
    return write(API, "request", body, BODY_BYTES_MAX + PAYLOAD_BYTES_MAX);
  }

  /** Returns whether text starts with a complete JSON value. */
  static boolean isValid(String json) {
    try (JsonParser parser = API.createParser(json)) {
      parser.nextToken();
      parser.skipChildren();
      return true;
    } catch (IOException malformed) {
      return false;
    }
  }

  <T> T read(String body, Class<T> type) {
    return read(body, API.constructType(type));
  }

  <T> T read(String body, JavaType type) {
    try (JsonParser parser = API.createParser(body.toCharArray())) {
      return API.readerFor(type)
          .withAttribute(Source.class, new Source(body, payloadMapper))
          .readValue(parser);
    } catch (IOException failure) {
      throw new MillraceException(
              Problem.local("cannot read the response: check that the URL is a Millrace broker"))
          .causedBy(failure);
    }
  }

  private static String write(ObjectMapper mapper, String role, Object value, int bytesMax) {
    var output = new TruncatingWriter(bytesMax);
    try (var generator = new ExactJson.Generator(mapper.createGenerator(output))) {
      mapper.writeValue(generator, value);
    } catch (IOException failure) {
      var path = new StringBuilder(role);
      if (failure instanceof JsonMappingException located) {
        for (var step : located.getPath()) {
          path.append(
              step.getIndex() < 0 ? "." + step.getFieldName() : "[" + step.getIndex() + "]");
        }
      }
      String detail = "cannot serialize the %s as JSON: %.200s: %.500s";
      throw Arguments.invalid(detail.formatted(role, path, failure.getMessage())).causedBy(failure);
    }
    // UTF-8 cannot encode half of a surrogate pair, but a JSON escape can.
    String text =
        LONE_SURROGATE
            .matcher(output.toString())
            .replaceAll(match -> "\\\\u" + Integer.toHexString(match.group().charAt(0)));
    if (text.getBytes(UTF_8).length > bytesMax) {
      String detail = "the %s is too large: the limit is %d bytes (%d KiB) of JSON";
      throw new PayloadTooLargeException(
          new Problem(413, "payload-too-large", detail.formatted(role, bytesMax, bytesMax / 1024)));
    }
    return text;
  }

  /** Discards output once it is over the limit, so that a huge value does not exhaust the heap. */
  private static final class TruncatingWriter extends StringWriter {
    private final int lengthMax;

    TruncatingWriter(int lengthMax) {
      this.lengthMax = lengthMax;
    }

    @Override
    public void write(char[] characters, int start, int length) {
      if (getBuffer().length() <= lengthMax) {
        super.write(characters, start, length);
      }
    }
  }

  private static final class MillisReader extends JsonDeserializer<Duration> {
    @Override
    public Duration deserialize(JsonParser parser, DeserializationContext context)
        throws IOException {
      return Duration.ofMillis((long) Math.ceil(parser.getDoubleValue()));
    }
  }

  private record Source(String body, ObjectMapper payloadMapper) {}

  /** Copies the text of a value from the response without interpreting it. */
  private static final class ExactReader extends JsonDeserializer<Json> {
    @Override
    public Json deserialize(JsonParser parser, DeserializationContext context) throws IOException {
      var source = (Source) context.getAttribute(Source.class);
      int start = (int) parser.currentTokenLocation().getCharOffset();
      parser.skipChildren().finishToken();
      int end = (int) parser.currentLocation().getCharOffset();
      return new Json(source.body().substring(start, end), source.payloadMapper());
    }

    @Override
    public Json getNullValue(DeserializationContext context) {
      return new Json("null", ((Source) context.getAttribute(Source.class)).payloadMapper());
    }
  }
}
