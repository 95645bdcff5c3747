import { TimeSlice } from '../../../base/time-slice.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { type ApiError, apiError, standardError } from '../../../protocol/error-codes.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { GroupOperation } from '../../coordinator/groups/group.ts'
import { checkMemory } from '../../coordinator/groups/heartbeat/heartbeat.ts'
import { SHARE_GROUP } from '../../coordinator/groups/share/share-group.ts'
import type { RequestContext } from '../../net/handler.ts'
import { SHARE_GROUP_ID_LENGTH_MAX } from '../../share/state/lazy-share-state.ts'
import { CONCURRENT_CHANGE, ShareOffsetAdmin } from '../../share/state/share-offset-admin.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'

const NO_ERROR: ApiError = { errorCode: 0, errorMessage: null }
const UNKNOWN_PARTITION = apiError('UNKNOWN_TOPIC_OR_PARTITION', 'The topic or partition does not exist.')
const NO_OFFSETS = apiError('UNKNOWN_TOPIC_OR_PARTITION', 'The share group has no offsets for the topic.')
const NO_CONTROLLER = apiError('COORDINATOR_NOT_AVAILABLE', 'The controller is unavailable. Try again.')

/** Returns INVALID_GROUP_ID if a share group cannot have this ID, otherwise null. */
export function checkShareGroupId(groupId: string): ApiError | null {
  if (groupId !== '' && groupId.length <= SHARE_GROUP_ID_LENGTH_MAX) return null
  return apiError(
    'INVALID_GROUP_ID',
    `The ID of a share group must have 1 to ${SHARE_GROUP_ID_LENGTH_MAX} characters.`,
  )
}

/** Returns the operations on a share group's durable state, and loads their code if necessary. */
export async function openShareOffsets(
  { shareState, environment }: GroupApiPorts,
  groupId: string,
): Promise<ShareOffsetAdmin> {
  return new ShareOffsetAdmin(await shareState.open(), environment, groupId)
}

async function runOnGroup<Result>(
  { coordinator }: GroupApiPorts,
  groupId: string,
  operation: GroupOperation<Result>,
): Promise<Result | ApiError> {
  const result = await coordinator.run(groupId, operation)
  return isRejected(result) ? standardError(coordinatorErrorCode(result.rejected)) : result
}

/**
 * Starts a change of a share group's offsets: reads the version of its state, and then checks that the group
 * is empty. A member that joins after the check raises the version, which fences the change (ADR 61).
 */
async function beginChange(
  ports: GroupApiPorts,
  groupId: string,
  ifMissing: 'create' | 'ignore' | 'fail',
  creator?: string,
) {
  const offsets = await openShareOffsets(ports, groupId)
  const summary = checkShareGroupId(groupId) ?? (await offsets.summary())
  if ('errorCode' in summary) return summary
  return runOnGroup(ports, groupId, (entry, decision) => {
    if (creator !== undefined) entry.chargeTo(creator)
    const group = SHARE_GROUP.open(entry, ifMissing !== 'fail')
    if ('errorCode' in group) return group
    if (group.members.size > 0)
      return apiError('NON_EMPTY_GROUP', 'The group is not empty. Stop its consumers first.')
    if (ifMissing === 'create' && entry.heartbeatGroup !== group) {
      const error = checkMemory(group, group.growthBytes('', group.defaultMetadata()))
      if (error !== null) return error
      group.raiseEpoch(decision, 0)
    }
    group.initializedTopics = new Set()
    return { offsets, summary, epoch: group.epoch, initializedTopics: group.initializedTopics }
  })
}

/** Handles AlterShareGroupOffsets, which creates a missing group. Returns the fields of the response. */
export async function alterShareOffsets(
  ports: GroupApiPorts,
  request: RequestOf<'AlterShareGroupOffsets'>,
  { connection }: RequestContext,
) {
  const { coordinator, topics, environment } = ports
  if (!(await coordinator.passBarrier())) return NO_CONTROLLER
  const resets = new Map<string, { topicId: Uuid; partition: number; startOffset: number }>()
  const responses = await new TimeSlice(environment).map(request.topics, ({ topicName, partitions }) => {
    const topicId = topics.idOf(topicName) ?? ZERO_UUID
    const partitionCount = topics.partitionCountOf(topicName)
    const results = partitions.map(({ partitionIndex: partition, startOffset }) => {
      const exists = partition >= 0 && partition < partitionCount
      if (exists) resets.set(topicId + partition, { topicId, partition, startOffset })
      return { partitionIndex: partition, ...(exists ? NO_ERROR : UNKNOWN_PARTITION) }
    })
    return { topicName, topicId, partitions: results }
  })
  const hasKnownTopic = responses.some(({ topicId }) => topicId !== ZERO_UUID)
  const change = await beginChange(
    ports,
    request.groupId,
    hasKnownTopic ? 'create' : 'ignore',
    connection.principal.name,
  )
  if ('errorCode' in change) return change
  const origin = { principal: connection.principal }
  return (await change.offsets.reset(change.summary, [...resets.values()], origin)) ?? { responses }
}

/** Handles DeleteShareGroupOffsets. Returns the fields of the response. */
export async function deleteShareOffsets(
  ports: GroupApiPorts,
  request: RequestOf<'DeleteShareGroupOffsets'>,
) {
  const { coordinator, topics, environment } = ports
  if (!(await coordinator.passBarrier())) return NO_CONTROLLER
  const change = await beginChange(ports, request.groupId, 'fail')
  if ('errorCode' in change) return change
  const stored = new Set(change.summary.topics.map(({ topicId }) => topicId))
  const deleted = new Set<Uuid>()
  const responses = await new TimeSlice(environment).map(request.topics, ({ topicName }) => {
    const topicId = topics.idOf(topicName)
    if (topicId === null || !stored.has(topicId))
      return { topicName, topicId: ZERO_UUID, ...(topicId === null ? UNKNOWN_PARTITION : NO_OFFSETS) }
    deleted.add(topicId)
    return { topicName, topicId, ...NO_ERROR }
  })
  return (await change.offsets.delete(change.summary, deleted)) ?? { responses }
}

/**
 * Deletes an empty share group. Its state is deleted first: a crash then leaves an empty group that can be
 * deleted again, rather than state that a new group with the same ID would inherit.
 */
export async function deleteShareGroup(ports: GroupApiPorts, groupId: string): Promise<ApiError> {
  const change = await beginChange(ports, groupId, 'fail')
  if ('errorCode' in change) return change
  const error = await change.offsets.delete(change.summary, null)
  if (error !== null) return error
  return runOnGroup(ports, groupId, (entry, decision) => {
    const group = SHARE_GROUP.find(entry)
    if (group?.epoch !== change.epoch || group.initializedTopics !== change.initializedTopics)
      return CONCURRENT_CHANGE
    group.delete(decision)
    return NO_ERROR
  })
}
