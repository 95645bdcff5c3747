package io.millrace;

/** The queue does not exist. Create it with {@link Queues#set(String)}. */
public class QueueNotFoundException extends NotFoundException {
  private static final long serialVersionUID = 1;

  QueueNotFoundException(Problem problem) {
    super(problem);
  }
}
