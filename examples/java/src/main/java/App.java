import io.millrace.LimitDefinition;
import io.millrace.Millrace;
import io.millrace.RateLimitFilter;
import io.millrace.RunningJob;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.EnumSet;
import java.util.Objects;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;

/** A rate-limited signup endpoint that enqueues a welcome email, and a worker that sends it. */
public final class App {
  record Email(String to) {}

  private App() {}

  public static void main(String[] arguments) throws Exception {
    var millrace = Millrace.connect();
    millrace.limits().set("signups", LimitDefinition.of(5, Duration.ofMinutes(1)));
    millrace.queues().set("welcome");

    var context = new ServletContextHandler();
    var rateLimit = RateLimitFilter.builder(millrace.limits(), "signups").build();
    context.addFilter(rateLimit, "/signups", EnumSet.of(DispatcherType.REQUEST));
    context.addServlet(signupServlet(millrace), "/signups");

    int port = Integer.parseInt(System.getenv().getOrDefault("PORT", "8000"));
    var server = new Server(new InetSocketAddress("127.0.0.1", port));
    server.setHandler(context);
    server.start();
    System.out.println("listening on http://127.0.0.1:" + server.getURI().getPort());

    try (var worker = millrace.jobs().worker("welcome", Email.class, App::send).start()) {
      // On Ctrl-C or SIGTERM, running jobs finish before the process exits.
      Runtime.getRuntime().addShutdownHook(new Thread(worker::close));
      worker.await();
    } finally {
      server.stop();
    }
  }

  private static HttpServlet signupServlet(Millrace millrace) {
    return new HttpServlet() {
      @Override
      protected void doPost(HttpServletRequest request, HttpServletResponse response)
          throws IOException {
        String to = Objects.requireNonNullElse(request.getParameter("name"), "ann");
        var job = millrace.jobs().enqueue("welcome", new Email(to));
        response.setStatus(202);
        response.setContentType("application/json");
        response.getWriter().printf("{\"id\":\"%s\"}%n", job.id());
      }
    };
  }

  private static String send(RunningJob<Email> job) {
    System.out.println("sent a welcome email to " + job.payload().to());
    return "sent";
  }
}
