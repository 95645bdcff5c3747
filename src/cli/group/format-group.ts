import type { GroupDescription } from '../../kafka-client/admin/group-lag.ts'
import { indexesByTopic, type TopicPartition } from '../../kafka-client/topic-partition.ts'
import { type Lagging, totalLag, unknownLagCount } from '../../model/broker/lag.ts'
import type { CliSession } from '../common/connection/cli-session.ts'

/** Formats the default view of `group describe`: a summary line, then the members, topology and partitions. */
export function formatGroup(session: CliSession, group: GroupDescription): string {
  const { output } = session
  const { members, progress, topology = [], epoch, assignmentEpoch } = group
  const isShared = group.type === 'share'
  const facts = [
    group.state,
    group.type,
    group.assignor && `assignor ${group.assignor}`,
    epoch !== undefined && members.length > 0 && `epoch ${epoch}, assignment epoch ${assignmentEpoch}`,
    `members ${members.length}, lag ${formatTotalLag(progress)}`,
  ]
  const sections = [
    `${output.bold(group.groupId)}  ${facts.filter(Boolean).join(', ')}\n`,
    members.length > 0 && formatMembers(session, group),
    topology.length > 0 &&
      output.formatTable(topology, [
        { title: 'SUBTOPOLOGY', name: true, value: (part) => part.id },
        { title: 'SOURCES', value: (part) => listOf(part.sources) },
        { title: 'REPARTITIONS TO', value: (part) => listOf(part.repartitionSinks) },
        { title: 'CHANGELOGS', value: (part) => listOf(part.changelogs) },
      ]),
    progress.length > 0 &&
      output.formatTable(progress, [
        { title: 'TOPIC', name: true, value: (entry) => entry.topic },
        { title: 'PARTITION', numeric: true, value: (entry) => entry.partition },
        { title: isShared ? 'START' : 'COMMITTED', numeric: true, value: (entry) => entry.committed },
        { title: 'END', numeric: true, value: (entry) => entry.end },
        { title: 'LAG', numeric: true, value: (entry) => entry.lag },
        {
          title: 'LOST',
          isHidden: !progress.some(({ lost }) => lost),
          numeric: true,
          value: (entry) => entry.lost ?? 0,
        },
        { title: 'MEMBER', isHidden: isShared, value: (entry) => entry.memberId },
      ]),
  ]
  return sections.filter(Boolean).join('\n')
}

/** Formats the sum of lags, so that a partial sum cannot be mistaken for the total. */
export function formatTotalLag(partitions: readonly Lagging[]): string {
  const lag = totalLag(partitions)
  if (lag === null) return 'unknown'
  return unknownLagCount(partitions) > 0 ? `>=${lag}` : `${lag}`
}

function formatMembers({ output }: CliSession, { type, state, members }: GroupDescription): string {
  const hasStaticMembers = members.some(({ instanceId }) => instanceId !== null)
  const isMigrating = members.some(({ isClassic }) => isClassic)
  const hasEpochs = type !== 'classic'
  return output.formatTable(members, [
    { title: 'MEMBER', value: (member) => member.memberId },
    { title: 'INSTANCE', isHidden: !hasStaticMembers, name: true, value: (member) => member.instanceId },
    { title: 'CLIENT', value: (member) => member.clientId },
    { title: 'HOST', value: (member) => member.clientHost },
    { title: 'PROTOCOL', isHidden: !isMigrating, value: (member) => (member.isClassic ? 'classic' : type) },
    { title: 'PARTITIONS', isHidden: hasEpochs, numeric: true, value: (member) => member.assignment.length },
    { title: 'EPOCH', isHidden: !hasEpochs, numeric: true, value: (member) => member.epoch },
    {
      title: type === 'streams' ? 'ACTIVE' : 'ASSIGNED',
      isHidden: !hasEpochs,
      value: (member) => listOf(member.tasks?.active ?? namesOf(member.assignment)),
    },
    {
      title: 'TARGET',
      isHidden: !hasEpochs || state === 'Stable',
      value: (member) => listOf(member.targetTasks?.active ?? namesOf(member.targetAssignment)),
    },
    { title: 'STANDBY', isHidden: type !== 'streams', value: (member) => listOf(member.tasks?.standby) },
  ])
}

function namesOf(assignment: readonly TopicPartition[] = []): string[] {
  return indexesByTopic(assignment).map(({ topic, partitions }) => `${topic}:${partitions.join(',')}`)
}

function listOf(names: readonly string[] = []): string | null {
  return names.join(' ') || null
}
