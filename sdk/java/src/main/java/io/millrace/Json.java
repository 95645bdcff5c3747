package io.millrace;

import com.fasterxml.jackson.annotation.JsonRawValue;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.lang.reflect.Type;

/**
 * A payload or result, kept as its exact JSON text. If you enqueue or return it, it is sent
 * unchanged.
 */
public final class Json {
  private final String text;
  private final ObjectMapper mapper;

  Json(String text, ObjectMapper mapper) {
    this.text = text;
    this.mapper = mapper;
  }

  /**
   * Converts the value with the client's object mapper. JSON null becomes null.
   *
   * @throws InvalidRequestException if the value does not fit the type
   */
  public <T> T as(Class<T> type) {
    return type == Json.class ? type.cast(this) : read(type);
  }

  /**
   * Converts the value to a generic type, such as {@code List<Order>}.
   *
   * @throws InvalidRequestException if the value does not fit the type
   */
  public <T> T as(TypeReference<T> type) {
    return read(type.getType());
  }

  private <T> T read(Type type) {
    try (var parser = new ExactJson.Parser(mapper.createParser(text))) {
      return mapper.readValue(parser, mapper.constructType(type));
    } catch (JsonProcessingException failure) {
      throw Arguments.invalid(
              "cannot read the JSON as " + type.getTypeName() + ": " + failure.getOriginalMessage())
          .causedBy(failure);
    } catch (IOException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  /** Returns the JSON text. */
  @JsonValue
  @JsonRawValue
  @Override
  public String toString() {
    return text;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Json json && text.equals(json.text);
  }

  @Override
  public int hashCode() {
    return text.hashCode();
  }
}
