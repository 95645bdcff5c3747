import { CodecNotLoadedError } from '../../../state-machine/state-machine.ts'
import type { HeartbeatGroupTypeName } from './group-types.ts'
import type { GroupType } from './heartbeat/group-type.ts'
import { LOADED_GROUP_TYPES } from './loaded-group-types.ts'

interface Registration {
  readonly name: HeartbeatGroupTypeName
  /** The group type's record types in `__consumer_offsets`. */
  readonly recordTypes: readonly number[]
  readonly load: () => Promise<GroupType>
}

const REGISTRY: readonly Registration[] = [
  {
    name: 'share',
    recordTypes: [10, 11, 12, 13, 14],
    load: async () => (await import('./share/share-group.ts')).SHARE_GROUP,
  },
  {
    name: 'consumer',
    recordTypes: [3, 4, 5, 6, 7, 8, 16],
    load: async () => (await import('./consumer/consumer-group.ts')).CONSUMER_GROUP,
  },
  {
    name: 'streams',
    recordTypes: [17, 19, 20, 21, 22, 23],
    load: async () => (await import('./streams/streams-group.ts')).STREAMS_GROUP,
  },
]

/** Loads the code of a group type. This must complete before one of its records is written or read. */
export async function loadGroupType(name: HeartbeatGroupTypeName): Promise<void> {
  const registration = REGISTRY.find((candidate) => candidate.name === name)!
  if (LOADED_GROUP_TYPES.has(registration.recordTypes[0]!)) return
  const type = await registration.load()
  for (const recordType of registration.recordTypes) LOADED_GROUP_TYPES.set(recordType, type)
}

/** Loads the code of consumer, share and streams groups, for programs that decode records synchronously. */
export async function loadAllGroupTypes(): Promise<void> {
  for (const { name } of REGISTRY) await loadGroupType(name)
}

/**
 * Returns the group type that a record type of `__consumer_offsets` belongs to, or null if there is none.
 * @throws CodecNotLoadedError if the group type is not loaded
 */
export function groupTypeOfRecord(recordType: number): GroupType | null {
  const loaded = LOADED_GROUP_TYPES.get(recordType)
  if (loaded !== undefined) return loaded
  const registration = REGISTRY.find(({ recordTypes }) => recordTypes.includes(recordType))
  if (registration === undefined) return null
  throw new CodecNotLoadedError(() => loadGroupType(registration.name))
}
