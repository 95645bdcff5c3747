package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import com.fasterxml.jackson.databind.JsonNode;
import io.millrace.Router.Route;
import java.io.File;
import org.junit.jupiter.api.Test;

class RouterTest {
  @Test
  void computesTheSamePartitionsAsTheBroker() throws Exception {
    JsonNode file = Codec.API.readTree(new File("../../test/sdk/routing-vectors.json"));
    for (JsonNode vector : file.get("vectors")) {
      String key = vector.get("key").asText();
      for (int index = 0; index < file.get("counts").size(); index++) {
        int partition = Router.partitionOf(key, file.get("counts").get(index).asInt());
        assertEquals(vector.get("partitions").get(index).asInt(), partition, key);
      }
    }
  }

  @Test
  void routesByTheUnescapedNamesInAPath() {
    assertEquals(new Route("locks", "a/é+", null), Router.routeOf("/v1/locks/a%2F%C3%A9%2B/renew"));
    assertEquals(new Route("jobs", "mail", null), Router.routeOf("/v1/queues/mail/jobs/1"));
    assertEquals(new Route("counters", "web/a", null), Router.routeOf("/v1/counters/web/a/reset"));
    assertNull(Router.routeOf("/v1/counters/web"));
  }
}
