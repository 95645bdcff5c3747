/** Derives from a service's restored log the events that a restore appends to it. */
export interface RestoreAmendment {
  /** The `name` in the service's manifest. */
  readonly service: string
  /** Starts to replay one partition. After a crash, the log can already have the result of `encode`. */
  createReplay(): { apply(batch: Buffer): void; encode(wallMs: number): readonly Buffer[] }
}
