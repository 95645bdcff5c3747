import type { Group } from './group.ts'
import type { DescribedGroup, ListGroupsReply } from './group-types.ts'
import { NO_BYTES, protocolMetadata } from './member.ts'

/**
 * Returns the DescribeGroups entry of a group. As in Kafka, member metadata is included only while the group
 * is stable.
 */
export function describeGroup(groupId: string, group: Group | undefined): DescribedGroup {
  if (group === undefined) return { groupId, state: 'Dead', protocolType: '', protocol: '', members: [] }
  const isStable = group.state === 'Stable'
  return {
    groupId,
    state: group.state,
    protocolType: group.protocolType ?? '',
    protocol: isStable ? (group.protocol ?? '') : '',
    members: [...group.members.values()].map((member) => ({
      memberId: member.id,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      metadata: isStable ? protocolMetadata(member, group.protocol) : NO_BYTES,
      assignment: member.assignment,
    })),
  }
}

/** Returns the ListGroups entry of a group. */
export function toGroupListing(group: Group): ListGroupsReply['groups'][number] {
  return { groupId: group.id, protocolType: group.protocolType ?? '', state: group.state }
}
