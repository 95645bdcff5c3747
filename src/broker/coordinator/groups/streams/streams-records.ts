import * as codecs from '../../../../protocol/generated/streams-group-records.ts'
import type { Assignment } from '../assignors/assignor.ts'
import { type CurrentAssignment, MEMBER_STATES } from '../heartbeat/member.ts'
import type { OwnedPartitions } from '../heartbeat/partitions.ts'
import { recordType } from '../heartbeat/record-type.ts'
import {
  fromTaskLists,
  roleOf,
  subtopologyIdOf,
  TASK_ROLES,
  type TaskRole,
  taskKey,
  toTaskLists,
} from './tasks.ts'

/** The process, endpoint and client details of a streams group member. */
export type StreamsMetadata = Readonly<codecs.StreamsGroupMemberMetadataValue>

type OwnedList = codecs.StreamsGroupCurrentMemberAssignmentValue['activeTasks']

/** Kafka numbers the member states of streams groups from 1, and those of consumer groups from 0. */
const FIRST_STATE_CODE = 1

/** The record types of streams groups in `__consumer_offsets` (KIP-1071). */
export const STREAMS_RECORDS = {
  epoch: recordType(17, codecs.readStreamsGroupMetadataValue, codecs.writeStreamsGroupMetadataValue),
  member: recordType(
    19,
    codecs.readStreamsGroupMemberMetadataValue,
    codecs.writeStreamsGroupMemberMetadataValue,
  ),
  targetEpoch: recordType(
    20,
    codecs.readStreamsGroupTargetAssignmentMetadataValue,
    codecs.writeStreamsGroupTargetAssignmentMetadataValue,
  ),
  target: recordType(
    21,
    codecs.readStreamsGroupTargetAssignmentMemberValue,
    codecs.writeStreamsGroupTargetAssignmentMemberValue,
    (target: Assignment) => toTaskLists(target),
    (value) => fromTaskLists({ active: value.activeTasks, standby: value.standbyTasks }),
  ),
  current: recordType(
    22,
    codecs.readStreamsGroupCurrentMemberAssignmentValue,
    codecs.writeStreamsGroupCurrentMemberAssignmentValue,
    ({ epoch, previousEpoch, state, assigned, revoking }: CurrentAssignment) => ({
      memberEpoch: epoch,
      previousMemberEpoch: previousEpoch,
      state: FIRST_STATE_CODE + MEMBER_STATES.indexOf(state),
      activeTasks: toOwnedList(assigned, 'active'),
      standbyTasks: toOwnedList(assigned, 'standby'),
      warmupTasks: [],
      activeTasksPendingRevocation: toOwnedList(revoking, 'active'),
      standbyTasksPendingRevocation: toOwnedList(revoking, 'standby'),
      warmupTasksPendingRevocation: [],
    }),
    (value) => ({
      epoch: value.memberEpoch,
      previousEpoch: value.previousMemberEpoch,
      state: MEMBER_STATES[value.state - FIRST_STATE_CODE] ?? 'unrevoked',
      assigned: fromOwnedLists(value.memberEpoch, { active: value.activeTasks, standby: value.standbyTasks }),
      revoking: fromOwnedLists(value.memberEpoch, {
        active: value.activeTasksPendingRevocation,
        standby: value.standbyTasksPendingRevocation,
      }),
    }),
  ),
  topology: recordType(23, codecs.readStreamsGroupTopologyValue, codecs.writeStreamsGroupTopologyValue),
}

/** Only active tasks commit offsets, so only their assignment epochs are stored. */
function toOwnedList(owned: OwnedPartitions, role: TaskRole): OwnedList {
  return [...owned]
    .filter(([key]) => roleOf(key) === role)
    .map(([key, epochs]) => ({
      subtopologyId: subtopologyIdOf(key),
      partitions: [...epochs.keys()],
      assignmentEpochs: role === 'active' ? [...epochs.values()] : null,
    }))
}

function fromOwnedLists(memberEpoch: number, lists: Record<TaskRole, OwnedList>): OwnedPartitions {
  const owned = new Map<string, Map<number, number>>()
  for (const role of TASK_ROLES)
    for (const { subtopologyId, partitions, assignmentEpochs } of lists[role])
      owned.set(
        taskKey(role, subtopologyId),
        new Map(partitions.map((partition, index) => [partition, assignmentEpochs?.[index] ?? memberEpoch])),
      )
  return owned
}
