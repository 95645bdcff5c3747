package io.millrace;

/** The user lacks a permission that the call requires (status 403). */
public class PermissionDeniedException extends MillraceException {
  private static final long serialVersionUID = 1;

  PermissionDeniedException(Problem problem) {
    super(problem);
  }
}
