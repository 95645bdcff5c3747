import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.HexFormat;
import org.apache.kafka.common.errors.SerializationException;

/** Calls the guide's RecordCipher for each line of stdin. See end-to-end-encryption-doc.test.ts. */
class RecordCipherDriver {
  public static void main(String[] args) throws Exception {
    var hex = HexFormat.of();
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = input.readLine()) != null; ) {
      String[] fields = line.split(" ", -1);
      var keys = new HashMap<Integer, byte[]>();
      for (String pair : fields[1].split(","))
        keys.put(Integer.parseInt(pair.split(":")[0]), hex.parseHex(pair.split(":")[1]));
      String context = new String(hex.parseHex(fields[3]), UTF_8);
      byte[] value = fields[4].equals("null") ? null : hex.parseHex(fields[4]);
      try {
        var cipher = new RecordCipher(keys, Integer.parseInt(fields[2]));
        // The topics differ, because a value must stay readable after it is copied to another topic.
        byte[] result = fields[0].equals("encrypt")
            ? cipher.serializer(context).serialize("orders", value)
            : cipher.deserializer(context).deserialize("orders.dlq", value);
        System.out.println(result == null ? "null" : hex.formatHex(result));
      } catch (SerializationException | IllegalArgumentException error) {
        System.out.println(error.getMessage());
      }
    }
  }
}
