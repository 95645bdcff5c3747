/* The contract between the outbox relay's routes and the services that apply rows (ADR 117). */
import type { JsonSchema } from '../../../endpoint/json-schemas.ts'
import type { OutboxRejection } from '../../../model/broker/outboxes.ts'
import type { ResourceType } from '../../../model/security/access-control.ts'
import type { Rejected } from '../../pending-requests.ts'

/** One batch of an application's outbox table. The table's relay numbers its batches in ascending order. */
export interface RelayBatch {
  readonly outbox: string
  readonly batch: number
}

/** A validated row. Only the service that it is for knows the type of `change`. */
export interface RelayedRow {
  readonly id: string
  readonly orderingKey: string | null
  readonly change: unknown
}

/** The reason why a row was not applied. If it is temporary, the same row can succeed later. */
export interface RowError {
  readonly error: string
  readonly isTemporary: boolean
}

/** Applies some rows of a batch in order. Without rows, closes the batch, so that no more of its rows are applied. */
export interface RelayCommand extends RelayBatch {
  readonly kind: 'relay'
  readonly principal: string
  readonly rows: readonly RelayedRow[]
  /** Set, without rows, to remove the receipts of a deleted outbox up to this batch. */
  readonly isDeletion?: true
}

/** The result of a `RelayCommand`. After a close, `applied` has all rows of the batch that the partition has applied. */
export interface RowResults {
  readonly applied: readonly string[]
  /** The rows after these with the same ordering key are in neither list. */
  readonly failed: readonly (RowError & { readonly id: string })[]
}

/** The way to the partitions of a service that applies rows. */
export interface RelayPort {
  readonly allPartitions: readonly number[]
  readonly featureLevel: number
  partitionOf(key: string): number
  relay(partition: number, command: RelayCommand): Promise<RowResults | OutboxRejection | Rejected>
}

/** A kind of row that a service applies. The relay's user needs `write` on the row's target. */
export interface RowKind {
  /** The value in the table's `kind` column. */
  readonly name: string
  readonly resourceType: ResourceType
  readonly targetSchema: JsonSchema
  /** The schema of a row's body. A field named `payload` arrives as `RawJson`. */
  readonly bodySchema: JsonSchema
  readonly port: RelayPort
  /**
   * Converts a row that matches the schemas to the argument of `RowCapability.applyRow`.
   * @param ageMs The time since the application inserted the row.
   * @throws ProblemError with status 400 or 413 if the row is invalid
   */
  prepare(
    target: string,
    body: never,
    ageMs: number,
  ): { readonly partition: number; readonly change: unknown }
}
