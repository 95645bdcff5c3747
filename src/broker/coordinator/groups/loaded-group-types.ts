import type { GroupType } from './heartbeat/group-type.ts'

/** The group types that `loadGroupType` has loaded, by each of their record types in `__consumer_offsets`. */
export const LOADED_GROUP_TYPES = new Map<number, GroupType>()
