package io.millrace;

import com.fasterxml.jackson.core.JsonGenerationException;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParseException;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.util.JsonGeneratorDelegate;
import com.fasterxml.jackson.core.util.JsonParserDelegate;
import java.io.IOException;
import java.util.concurrent.Future;

/** Rejects what Jackson would change silently, also with the application's own mapper. */
final class ExactJson {
  private ExactJson() {}

  /** Jackson would write NaN as a string, and a future as its flags. */
  static final class Generator extends JsonGeneratorDelegate {
    Generator(JsonGenerator output) {
      super(output.enable(Feature.STRICT_DUPLICATE_DETECTION), false);
    }

    @Override
    public void writeNumber(double value) throws IOException {
      super.writeNumber(value);
      require(Double.isFinite(value), value);
    }

    @Override
    public void writeNumber(float value) throws IOException {
      super.writeNumber(value);
      require(Float.isFinite(value), value);
    }

    @Override
    public void writeArray(double[] values, int start, int length) throws IOException {
      writeStartArray();
      for (int index = start; index < start + length; index++) {
        writeNumber(values[index]);
      }
      writeEndArray();
    }

    @Override
    public void writeStartObject(Object value) throws IOException {
      super.writeStartObject(value);
      require(!(value instanceof Future), "a Future");
    }

    private void require(boolean hasJsonForm, Object what) throws IOException {
      if (!hasJsonForm) {
        throw new JsonGenerationException(what + " has no JSON form: use plain data", this);
      }
    }
  }

  /** Jackson would read 1.5 as the integer 1, and 9007199254740993.0 as the nearest double. */
  static final class Parser extends JsonParserDelegate {
    Parser(JsonParser input) {
      super(input);
    }

    @Override
    public int getValueAsInt() throws IOException {
      getValueAsLong();
      return super.getValueAsInt();
    }

    @Override
    public long getValueAsLong() throws IOException {
      try {
        boolean isDecimal = hasToken(JsonToken.VALUE_NUMBER_FLOAT);
        return isDecimal ? getDecimalValue().longValueExact() : super.getValueAsLong();
      } catch (ArithmeticException inexact) {
        throw new JsonParseException(this, getText() + " is not an integer of up to 64 bits");
      }
    }

    @Override
    public NumberTypeFP getNumberTypeFP() throws IOException {
      double size = Math.abs(Double.parseDouble(getText()));
      boolean isRounded =
          Double.isInfinite(size) || size >= 0x1p53 && !getText().matches(".*[eE].*");
      return isRounded ? NumberTypeFP.BIG_DECIMAL : super.getNumberTypeFP();
    }
  }
}
