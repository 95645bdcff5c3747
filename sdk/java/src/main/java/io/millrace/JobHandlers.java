package io.millrace;

import java.util.HashMap;
import java.util.Map;

/** One handler and payload type per job name. Immutable: {@link #and} returns a copy. */
public final class JobHandlers {
  final Map<String, TypedHandler<?>> byName;

  private JobHandlers(Map<String, TypedHandler<?>> byName) {
    this.byName = Map.copyOf(byName);
  }

  /** Handles the jobs with one name. The empty name selects jobs without one. */
  public static <P> JobHandlers of(String name, Class<P> payloadType, JobHandler<P> handler) {
    return new JobHandlers(Map.of()).and(name, payloadType, handler);
  }

  /**
   * Returns a copy that also handles another name.
   *
   * @throws InvalidRequestException if the name already has a handler
   */
  public <P> JobHandlers and(String name, Class<P> payloadType, JobHandler<P> handler) {
    Arguments.require(!byName.containsKey(name), "the job name '" + name + "' already has a handler");
    var copy = new HashMap<>(byName);
    copy.put(name, new TypedHandler<>(payloadType, handler));
    return new JobHandlers(copy);
  }
}
