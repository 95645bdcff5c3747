package io.millrace;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import io.millrace.FakeBroker.Request;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class WorkerTest {
  private static final String JOB =
      "{'results':[{'status':'ok'}],'jobs':[{'id':'1','token':1,'payload':5}]}";
  private static final String NO_JOB = "{'results':[{'status':'ok'}],'jobs':[]}";

  @AutoClose private final FakeBroker broker = new FakeBroker();

  private <P> Worker startWithJob(Class<P> type, JobHandler<P> handler) throws Exception {
    Worker worker =
        broker.client.jobs().worker("emails", type, handler).stopTimeout(Duration.ZERO).start();
    broker.next().respond(200, JOB);
    return worker;
  }

  private JsonNode nextReport(String response) throws Exception {
    return broker.next().respond(200, response).json().at("/reports/0");
  }

  @Test
  void doesNotPassAnInterruptToTheNextJob() throws Exception {
    startWithJob(
        Integer.class,
        job -> {
          boolean wasInterrupted = Thread.interrupted();
          Thread.currentThread().interrupt();
          return wasInterrupted;
        });
    for (String response : List.of(JOB, JOB, NO_JOB)) {
      assertEquals("false", nextReport(response).path("result").asText());
    }
  }

  @Test
  void failsAnAttemptWhosePayloadHasAnotherType() throws Exception {
    startWithJob(Counter.class, RunningJob::payload);
    assertTrue(nextReport(NO_JOB).path("error").asText().contains("io.millrace.Counter"));
  }

  @Test
  void doesNotCompleteAJobWhoseHandlerReturnsAFuture() throws Exception {
    startWithJob(Integer.class, job -> new CompletableFuture<String>());
    JsonNode report = nextReport(NO_JOB);
    assertEquals("fail", report.path("action").asText());
    assertFalse(report.get("retryable").asBoolean());
  }

  @Test
  void completesAJobWhoseResultThrowsAnErrorWhenItIsSerialized() throws Exception {
    record Broken(int value) {
      @Override
      public int value() {
        throw new AssertionError("boom");
      }
    }
    startWithJob(Integer.class, job -> new Broken(1));
    JsonNode report = nextReport(NO_JOB);
    assertEquals("complete", report.path("action").asText());
    assertTrue(report.path("error").asText().contains("boom"));
    assertFalse(report.has("result"));
  }

  @Test
  void selectsTheHandlerAndPayloadTypeByName() throws Exception {
    var handlers =
        JobHandlers.of("", Integer.class, job -> job.payload() + 1)
            .and("text", String.class, job -> job.name() + job.payload().length());
    assertThrows(InvalidRequestException.class, () -> handlers.and("text", Json.class, job -> 1));
    broker.client.jobs().worker("emails", handlers).start();
    JsonNode take = broker.next().respond(200, JOB).json();
    assertEquals(2, take.path("names").size());
    assertTrue(take.path("owner").asText().matches(".+:[0-9a-f]{8}"));
    JsonNode report = broker.next().respond(200, JOB.replace("'id'", "'name':'text','id'")).json();
    assertEquals(take.get("names"), report.at("/take/names"));
    assertEquals(6, report.at("/reports/0/result").asInt());
    assertEquals("text1", nextReport(NO_JOB).path("result").asText());
  }

  @Test
  void keepsTheOutcomeOfAHandlerWhoseHookFailsAfterwards() throws Exception {
    JobHook hook =
        (job, handler) -> {
          if (!job.payload().equals(1)) {
            handler.call();
            throw new IllegalStateException("too late");
          }
        };
    broker
        .client
        .jobs()
        .worker("emails", Integer.class, job -> 10 / job.payload())
        .around(hook)
        .start();
    broker.next().respond(200, JOB);
    assertEquals(2, nextReport(JOB.replace('5', '0')).path("result").asInt());
    assertEquals(
        "java.lang.ArithmeticException",
        nextReport(JOB.replace('5', '1')).path("error_type").asText());
    assertTrue(nextReport(NO_JOB).path("error").asText().contains("without calling"));
  }

  @Test
  void letsTheJvmExitAlthoughAHandlerIgnoresInterrupts() throws Exception {
    var handlerThread = new CompletableFuture<Thread>();
    var result = new CompletableFuture<String>();
    Worker worker =
        startWithJob(
            Integer.class,
            job -> {
              handlerThread.complete(Thread.currentThread());
              return result.join();
            });
    assertTrue(handlerThread.get().isDaemon());
    worker.stop();
    assertEquals("release", nextReport(NO_JOB).path("action").asText());
    worker.thread.join();
    result.complete("late");
  }

  @Test
  void releasesTheJobsOfAnAbortedPoll() throws Exception {
    Worker worker = broker.client.jobs().worker("emails", Json.class, job -> null).start();
    JsonNode requestId = broker.next().json().get("request_id");
    worker.stop();
    assertEquals(requestId, broker.next().respond(200, JOB).json().get("request_id"));
    JsonNode report = nextReport(NO_JOB);
    assertEquals("release", report.path("action").asText());
    assertTrue(report.path("safe_to_repeat").asBoolean());
    worker.await();
  }

  @Test
  void failsAnAttemptWhoseExceptionCannotBePrinted() throws Exception {
    @SuppressWarnings("serial")
    class Unprintable extends Exception {
      @Override
      public String toString() {
        throw new AssertionError();
      }
    }
    startWithJob(
        Json.class,
        job -> {
          throw new Unprintable();
        });
    assertEquals(Unprintable.class.getName(), nextReport(NO_JOB).path("error").asText());
  }

  @Test
  void sendsOnlyValidProgressAndTheEndOfTheLog() throws Exception {
    startWithJob(
        Json.class,
        job -> {
          job.progress(150);
          job.progress(Double.NaN);
          job.log("x".repeat(5_000));
          job.log(null);
          return null;
        });
    JsonNode report = nextReport(NO_JOB);
    while (report.path("action").asText().equals("renew")) {
      report = nextReport(NO_JOB);
    }
    assertEquals(100, report.path("progress").asInt());
    assertEquals("x".repeat(3_995) + "\nnull", report.path("log").asText());
  }

  @Test
  void rejectsASnoozeThatTheBrokerWouldReject() {
    assertThrows(InvalidRequestException.class, () -> new SnoozeException(Duration.ofDays(367)));
    assertEquals(Duration.ZERO, new SnoozeException(Duration.ofDays(-1)).delay());
  }

  @Test
  void logsOnlyAFinalFailureAsAnError() throws Exception {
    var failure = new IllegalStateException("boom");
    var levels = new CopyOnWriteArrayList<Level>();
    Logger logger = Logger.getLogger(Millrace.LOG.getName());
    logger.setFilter(entry -> entry.getThrown() != failure || !levels.add(entry.getLevel()));
    try {
      startWithJob(
          Integer.class,
          job -> {
            throw failure;
          });
      nextReport(JOB.replace("'token'", "'last_attempt':true,'token'"));
      nextReport(NO_JOB);
      assertEquals(List.of(Level.WARNING, Level.SEVERE), levels);
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void limitsTheLogLinesInOneRenewal() throws Exception {
    JobHandler<Json> handler =
        job -> {
          job.log("\1".repeat(4_000)); // Each character takes 6 bytes in JSON.
          return new CompletableFuture<>().get();
        };
    broker.client.jobs().worker("emails", Json.class, handler).lease(Duration.ofHours(1)).start();
    broker.next().respond(200, jobs(60));
    Request renewal = broker.next().reject(404, "queue-not-found");
    assertTrue(renewal.json().at("/reports/0").has("log"));
    assertTrue(renewal.json().get("reports").size() < 60);
  }

  @Test
  void takesNoJobWhileTooManyHandlersAreHung() throws Exception {
    var result = new CompletableFuture<String>();
    var exhausted = new CompletableFuture<String>();
    JobHandler<Json> handler =
        job -> {
          job.progress(1); // Causes a renewal, whose response cancels the job.
          return result.join();
        };
    broker
        .client
        .jobs()
        .worker("emails", Json.class, handler)
        .lease(Duration.ofHours(1))
        .onError(
            error -> {
              if (error.detail().contains("cannot take jobs")) {
                exhausted.complete(error.detail());
              }
            })
        .start();
    broker.next().respond(200, jobs(11));
    Map<String, Boolean> refills = new HashMap<>();
    while (refills.size() < 11) {
      Request request = broker.next();
      JsonNode reports = request.json().get("reports");
      if (reports.at("/0/action").asText().equals("fail")) {
        refills.put(reports.at("/0/id").asText(), request.json().has("take"));
      }
      var results = Collections.nCopies(reports.size(), "{'status':'stopping'}");
      request.respond(200, "{'jobs':[],'results':" + results + "}");
    }
    assertEquals(10, Collections.frequency(refills.values(), true));
    assertTrue(exhausted.get().contains("restart"));

    result.complete("late");
    assertEquals(1, broker.next().reject(404, "queue-not-found").json().path("max_jobs").asInt());
  }

  private static String jobs(int count) {
    var jobs = IntStream.range(0, count).mapToObj(id -> "{'id':'" + id + "','token':1}").toList();
    return "{'jobs':" + jobs + "}";
  }
}
