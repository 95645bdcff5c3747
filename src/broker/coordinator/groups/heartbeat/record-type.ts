import type { Reader } from '../../../../protocol/reader.ts'
import type { Writer } from '../../../../protocol/writer.ts'
import type { Assignment } from '../assignors/assignor.ts'
import type { CurrentAssignment, MemberMetadata } from './member.ts'

/** A record type of `__consumer_offsets`, with conversions between Kafka's fields and a group's state. */
export interface RecordType<State, Value = unknown> {
  readonly id: number
  read(reader: Reader, version: number): Value
  write(writer: Writer, version: number, value: Value): void
  toValue(state: State): Value
  fromValue(value: Value): State
}

/** Declares a record type of `__consumer_offsets`. Without conversions, the state is Kafka's record value. */
export function recordType<Value, State = Value>(
  id: number,
  read: (reader: Reader, version: number) => Value,
  write: (writer: Writer, version: number, value: NoInfer<Value>) => void,
  toValue = (state: State) => state as unknown as NoInfer<Value>,
  fromValue = (value: NoInfer<Value>) => value as unknown as NoInfer<State>,
): RecordType<State, Value> {
  return { id, read, write, toValue, fromValue }
}

/** A group's epoch, with the hash of the topic metadata at that epoch. */
export interface GroupEpoch {
  readonly epoch: number
  readonly metadataHash: number
}

/** The record types of a group type: the five that all types have, and any others. */
export interface GroupRecords {
  readonly epoch: RecordType<GroupEpoch>
  readonly targetEpoch: RecordType<{ readonly assignmentEpoch: number; readonly assignmentTimestamp: number }>
  readonly member: RecordType<MemberMetadata>
  readonly target: RecordType<Assignment>
  readonly current: RecordType<CurrentAssignment>
  readonly [other: string]: RecordType<unknown>
}
