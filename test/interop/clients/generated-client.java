import com.google.gson.Gson;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import millrace.ApiClient;
import millrace.ApiException;
import millrace.api.CountersApi;
import millrace.api.LimitsApi;
import millrace.api.RecordsApi;
import millrace.model.*;

/**
 * Calls a broker through the Java client from openapi-generator, and prints one JSON value.
 * Arguments: the address of the HTTP listener, a topic.
 */
class GeneratedClient {
  public static void main(String[] arguments) throws Exception {
    ApiClient client = new ApiClient().setBasePath(arguments[0]);
    Map<String, Object> observations = new LinkedHashMap<>();
    exerciseLimits(new LimitsApi(client), observations);
    exerciseCounters(new CountersApi(client), observations);
    exerciseRecords(new RecordsApi(client), arguments[1], observations);
    System.out.println(new Gson().toJson(observations));
    System.exit(0); // OkHttp threads would keep the JVM alive for a minute.
  }

  static void exerciseLimits(LimitsApi limits, Map<String, Object> observations) throws ApiException {
    LimitDefinition login =
        new LimitDefinition().limit(3L).window("1h").algorithm(LimitDefinition.AlgorithmEnum.FIXED_WINDOW);
    limits.putLimit("login", login).execute();
    Checks check = new Checks(new Check().name("login").key("ann").cost(2));
    observations.put("remaining", limits.checkLimits(check).execute().getCheckResult().getRemaining());
    try {
      limits.checkLimits(check).execute();
    } catch (ApiException error) {
      RateLimitExceeded rejection = new Gson().fromJson(error.getResponseBody(), RateLimitExceeded.class);
      observations.put("refused", List.of(error.getCode(), rejection.getRejectedBy()));
    }
    List<Check> checks = List.of(new Check().name("login").key("bob"), new Check().name("none"));
    List<Boolean> allowed = new ArrayList<>();
    for (BatchCheckResult result :
        limits.checkLimits(new Checks(checks)).execute().getBatchCheckResponse().getResults())
      allowed.add(result.getAllowed());
    observations.put("several", allowed);
    observations.put("counted", limits.getLimit("login").execute().getCounts().getRejected());
  }

  static void exerciseCounters(CountersApi counters, Map<String, Object> observations) throws ApiException {
    Increment views = new Increment().name("views").by(5_000_000_000L).get(true);
    observations.put("added", counters.addToCounters("shop", new Increments(views)).execute().getIncrementResult().getValue());
    List<Increment> several = List.of(new Increment().name("views"), new Increment().name("orders"));
    counters.addToCounters("shop", new Increments(several)).execute();
    Map<String, String> values = new LinkedHashMap<>();
    for (Counter counter : counters.listCounters("shop").execute().getCounters())
      values.put(counter.getName(), counter.getValue());
    observations.put("counters", values);
    observations.put("counter", counters.getCounter("shop", "views").execute().getValue());
  }

  static void exerciseRecords(RecordsApi records, String topic, Map<String, Object> observations) throws ApiException {
    NewRecord first =
        new NewRecord()
            .key(new Content("ann"))
            .value(new Content("hello"))
            .addHeadersItem(new NewHeader().key("lang").value(new Content("en")));
    observations.put("written", records.writeRecords(topic, new NewRecords(first)).execute().getRecords().get(0).getOffset());
    List<NewRecord> encoded =
        List.of(
            new NewRecord().value(new Content(new EncodedContent().base64("/wA="))),
            new NewRecord().value(new Content(new EncodedContent().json(Map.of("says", "hello")))));
    records.writeRecords(topic, new NewRecords(encoded)).execute();
    List<StoredRecord> read = records.readRecords(topic).limit(10).execute().getRecords();
    StoredRecord text = read.get(0);
    List<Object> members = new ArrayList<>();
    members.add(text.getKey().getString());
    members.add(text.getValue().getString());
    members.add(text.getHeaders().get(0).getValue().getString());
    members.add(text.getTimestamp() > 1_700_000_000_000L);
    members.add(read.get(1).getKey());
    members.add(read.get(1).getValue().getStoredBytes().getBase64());
    members.add(read.get(2).getValue().getString());
    observations.put("read", members);
  }
}
