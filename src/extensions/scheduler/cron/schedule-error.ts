/** A validation error in a schedule, with a message for the user. It is returned, not thrown. */
export class ScheduleError {
  readonly message: string
  /**
   * The character index of the error in the schedule expression, or null if the error is in another setting.
   */
  readonly position: number | null

  constructor(message: string, position: number | null = null) {
    this.message = message
    this.position = position
  }
}
