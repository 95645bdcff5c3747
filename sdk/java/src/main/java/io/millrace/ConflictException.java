package io.millrace;

/** The current state of the resource does not allow the call (status 409). */
public class ConflictException extends MillraceException {
  private static final long serialVersionUID = 1;

  ConflictException(Problem problem) {
    super(problem);
  }
}
