package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import io.millrace.FakeBroker.Request;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.net.URI;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/** Checks requests and records against the broker's OpenAPI document. */
final class OpenApi {
  private final JsonNode document;

  OpenApi() {
    try {
      document = Codec.API.readTree(Path.of("../../docs/reference/openapi.json").toFile());
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }

  /** Asserts that a request is documented, and returns the schema of its response. */
  JsonNode checkRequest(Request request) throws IOException {
    URI uri = request.exchange().getRequestURI();
    String method = request.exchange().getRequestMethod().toLowerCase(Locale.ROOT);
    JsonNode operation =
        document
            .get("paths")
            .propertyStream()
            .filter(path -> uri.getPath().matches(path.getKey().replaceAll("\\{\\w+}", "[^/]+")))
            .flatMap(path -> path.getValue().optional(method).stream())
            .findFirst()
            .orElseThrow(() -> new AssertionError("undocumented: " + method + " " + uri));
    List<String> parameters = operation.path("parameters").findValuesAsText("name");
    for (String pair : uri.getQuery() == null ? new String[0] : uri.getQuery().split("&")) {
      assertTrue(parameters.contains(pair.split("=")[0]), uri.toString());
    }
    assertTrue(request.idempotencyKey() == null || parameters.contains("Idempotency-Key"));
    assertEquals(operation.has("requestBody"), !request.body().isEmpty());
    JsonNode body = operation.path("requestBody").findPath("schema");
    JsonNode response = operation.path("responses").elements().next().findPath("schema");
    int form = request.json().isArray() ? 1 : 0;
    checkValue(request.json(), resolve(body, form), "body");
    return resolve(response, form);
  }

  /** Asserts that a Java type can hold the values of a schema, and has no undocumented field. */
  void checkType(Type type, JsonNode reference) {
    JsonNode schema = resolve(reference);
    if (type instanceof ParameterizedType generic) {
      Type[] arguments = generic.getActualTypeArguments();
      checkType(
          arguments[arguments.length - 1],
          schema.findPath(generic.getRawType() == Map.class ? "additionalProperties" : "items"));
    } else if (type instanceof Class<?> record && record.isRecord()) {
      var bean = Codec.API.getDeserializationConfig().introspect(Codec.API.constructType(record));
      for (var property : bean.findProperties()) {
        JsonNode field = schema.path("properties").get(property.getName());
        assertNotNull(field, record + " has the undocumented field " + property.getName());
        checkType(property.getGetter().getAnnotated().getGenericReturnType(), field);
      }
    } else if (type instanceof Class<?> enumeration && enumeration.isEnum()) {
      assertEquals(
          schema
              .path("enum")
              .valueStream()
              .map(name -> Codec.API.convertValue(name, enumeration))
              .collect(Collectors.toSet()),
          Set.of(enumeration.getEnumConstants()));
    } else if (type != Json.class) {
      assertTrue(typeOf(schema).matches(schemaTypesFor((Class<?>) type)), type + " for " + schema);
    }
  }

  /** Returns a response with every field of a schema. A page is the last one. */
  Object sample(JsonNode reference) {
    JsonNode schema = resolve(reference);
    if (schema.has("enum")) {
      return schema.get("enum").get(schema.get("enum").size() - 1);
    }
    return switch (typeOf(schema)) {
      case "object" -> sampleObject(schema);
      case "array" -> List.of(sample(schema.path("items")));
      case "boolean" -> true;
      case "string" -> "1";
      default -> 1;
    };
  }

  private Map<String, Object> sampleObject(JsonNode schema) {
    Map<String, Object> fields = new HashMap<>();
    schema
        .path("properties")
        .forEachEntry(
            (name, field) -> fields.put(name, name.equals("next") ? null : sample(field)));
    if (fields.containsKey("allowed")) {
      fields.remove("error"); // It would mean that the rate limiter is unavailable.
    }
    return fields;
  }

  /** Asserts that a value has only documented fields, with the documented types. */
  void checkValue(JsonNode value, JsonNode reference, String name) {
    JsonNode schema = resolve(reference);
    // A counter's amount is documented as an integer, but needs a string above 15 digits.
    if (!schema.has("type") || name.equals("by")) {
      return;
    }
    assertEquals(
        typeOf(schema).replace("integer", "number"), Fields.toApiValue(value.getNodeType()), name);
    assertTrue(
        !schema.has("enum") || schema.get("enum").valueStream().anyMatch(value::equals), name);
    schema
        .path("required")
        .forEach(field -> assertTrue(value.has(field.asText()), name + " lacks " + field));
    if (value.isArray()) {
      value.forEach(item -> checkValue(item, schema.path("items"), name));
    }
    for (var field : value.properties()) {
      JsonNode fieldSchema =
          schema
              .path("properties")
              .optional(field.getKey())
              .orElse(schema.path("additionalProperties"));
      assertTrue(fieldSchema.isObject(), name + " has the undocumented field " + field.getKey());
      checkValue(field.getValue(), fieldSchema, field.getKey());
    }
  }

  JsonNode schema(String name) {
    return document.requiredAt("/components/schemas/" + name);
  }

  private JsonNode resolve(JsonNode schema) {
    return resolve(schema, 0);
  }

  /** Follows references, and selects the single form (0) or the batch form (1). */
  private JsonNode resolve(JsonNode schema, int form) {
    if (schema.has("$ref")) {
      return resolve(document.at(schema.get("$ref").asText().substring(1)), form);
    }
    return schema.has("anyOf") ? resolve(schema.get("anyOf").get(form)) : schema;
  }

  private static String typeOf(JsonNode schema) {
    return schema.at("/type/0").asText(schema.path("type").asText());
  }

  private static String schemaTypesFor(Class<?> type) {
    return switch (type.getSimpleName()) {
      case "String", "Instant" -> "string";
      case "boolean" -> "boolean";
      case "Duration" -> "integer|number";
      case "Double" -> "number";
      case "long" -> "integer|string";
      default -> "integer";
    };
  }
}
