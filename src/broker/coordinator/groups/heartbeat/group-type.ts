import { type ApiError, apiError } from '../../../../protocol/error-codes.ts'
import { Reader } from '../../../../protocol/reader.ts'
import { decodeVersioned, encodeRecordKey, encodeVersioned } from '../../../../protocol/version-prefix.ts'
import type { Writer } from '../../../../protocol/writer.ts'
import type { Group } from '../group.ts'
import type { HeartbeatGroupEvent, HeartbeatGroupTypeName } from '../group-types.ts'
import type { HeartbeatGroup } from './heartbeat-group.ts'
import type { GroupRecords, RecordType } from './record-type.ts'

const VALUE_VERSION = 0

/** One of the group types consumer, share and streams: finds its groups, and converts their records. */
export class GroupType<Instance extends HeartbeatGroup = HeartbeatGroup> {
  readonly name: HeartbeatGroupTypeName
  readonly records: GroupRecords
  /** Creates an empty group. Its first record attaches it to `group`. */
  readonly create: (group: Group) => Instance
  readonly #recordsById: ReadonlyMap<number, RecordType<unknown>>

  constructor(name: HeartbeatGroupTypeName, records: GroupRecords, create: (group: Group) => Instance) {
    this.name = name
    this.records = records
    this.create = create
    this.#recordsById = new Map(Object.values(records).map((record) => [record.id, record]))
  }

  /** Returns the group if it has this type, otherwise null. */
  find(group: Group): Instance | null {
    return group.type === this.name ? (group.heartbeatGroup as Instance) : null
  }

  /**
   * Returns the group if it has this type, otherwise GROUP_ID_NOT_FOUND. With `mayCreate`, an unused ID gets a
   * new group, and a consumer or streams group replaces an empty classic group. Nothing changes until the new
   * group writes a record.
   */
  open(group: Group, mayCreate: boolean): Instance | ApiError {
    const found = this.find(group)
    if (found !== null) return found
    const canReplace = this.name !== 'share' && group.type === 'classic' && group.state === 'Empty'
    if (mayCreate && (group.isDead || canReplace)) return this.create(group)
    const reason = group.isDead ? 'was not found' : `is a ${group.type} group, not a ${this.name} group`
    return apiError('GROUP_ID_NOT_FOUND', `Group ${group.id.slice(0, 255)} ${reason}.`)
  }

  /** Applies a record from the log. After compaction, any record can be the first of its group. */
  replay(group: Group, { type, subkey, value }: HeartbeatGroupEvent): void {
    const record = this.#recordsById.get(type)!
    if (value === null) this.find(group)?.apply(record, subkey, null)
    else (this.find(group) ?? this.create(group)).apply(record, subkey, record.fromValue(value))
  }

  encode(event: HeartbeatGroupEvent): { key: Buffer; value: Buffer | null } {
    const { type, value } = event
    return {
      key: encodeRecordKey(writeKey, type, event),
      value:
        value === null ? null : encodeVersioned(this.#recordsById.get(type)!.write, VALUE_VERSION, value),
    }
  }

  decode(key: Buffer, bytes: Buffer | null): HeartbeatGroupEvent | null {
    const reader = new Reader(key)
    const record = this.#recordsById.get(reader.int16())
    if (record === undefined) return null
    const groupId = reader.string(false)
    const subkey = reader.position < key.length ? reader.string(false) : null
    const value = bytes === null ? null : decodeVersioned(record.read, VALUE_VERSION, bytes)
    return { kind: 'record', groupId, type: record.id, subkey, value }
  }
}

/** After the record type, every key has the group ID and at most one more string, each with an int16 length. */
function writeKey(writer: Writer, _version: number, { groupId, subkey }: HeartbeatGroupEvent): void {
  writer.string(groupId, false)
  if (subkey !== null) writer.string(subkey, false)
}
