package io.millrace;

/** The named resource does not exist (status 404). */
public class NotFoundException extends MillraceException {
  private static final long serialVersionUID = 1;

  NotFoundException(Problem problem) {
    super(problem);
  }
}
