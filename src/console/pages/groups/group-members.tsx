import type { Group, GroupMember, Subtopology } from '../../../../sdk/javascript/src/client.ts'
import { formatNumber, ifKnown } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { Properties } from '../../ui/layout.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'

/** The epoch of a static member that has left, and keeps its partitions until its session expires (KIP-848). */
const EPOCH_AWAY = -2

/** Lists the members of a group with their epochs, and their current and target assignments. */
export function Members({ group }: { readonly group: Group }) {
  const isStreams = group.type === 'streams'
  return (
    <>
      {group.epoch !== undefined && (
        <p class="muted">
          Group epoch {group.epoch}, assignment epoch {group.assignment_epoch}. A member with a lower epoch
          has not applied the latest assignment yet.
        </p>
      )}
      <Table
        label="Members"
        rows={group.members}
        rowKey={({ id }) => id}
        empty={<Empty title="No consumer is connected" />}
        details={(member) => (
          <Properties
            of={{
              'Member ID': member.id,
              'Instance ID': member.instance_id,
              'Process ID': member.process_id,
              Assignor: group.assignor,
              'Topic pattern': member.subscribed_regex,
              'Active tasks': member.tasks?.active.join(', '),
              Partitions: formatAssignment(member.assignment),
              Target: targetOf(member),
              'Target standby tasks': member.target_tasks?.standby.join(', '),
            }}
          />
        )}
        columns={[
          { header: 'Client ID', cell: ({ client_id }) => client_id || null },
          { header: 'Host', cell: ({ host }) => host },
          group.members.some(({ classic }) => classic) && {
            header: 'Protocol',
            cell: ({ classic }) => (classic ? 'Classic' : 'Consumer'),
          },
          group.epoch !== undefined && {
            header: 'Epoch',
            kind: 'number',
            cell: ({ epoch }) =>
              epoch === EPOCH_AWAY ? <Badge tone="warning">left temporarily</Badge> : epoch,
          },
          {
            header: isStreams ? 'Active tasks' : 'Partitions',
            kind: 'fill',
            cell: (member) => currentOf(member) || <Badge>idle</Badge>,
          },
          isStreams && { header: 'Standby tasks', cell: ({ tasks }) => tasks?.standby.join(', ') || null },
          (isStreams || group.type === 'consumer') && {
            header: 'Target',
            cell: (member) =>
              targetOf(member) === currentOf(member) ? (
                <span class="muted">reached</span>
              ) : (
                targetOf(member) || 'none'
              ),
          },
          group.type !== 'share' && {
            header: 'Lag',
            kind: 'number',
            cell: ({ lag }) => ifKnown(lag, formatNumber),
          },
        ]}
      />
    </>
  )
}

function currentOf({ tasks, assignment }: GroupMember): string {
  return tasks?.active.toSorted().join(', ') ?? formatAssignment(assignment)
}

function targetOf({ target_tasks, target_assignment = [] }: GroupMember): string {
  return target_tasks?.active.toSorted().join(', ') ?? formatAssignment(target_assignment)
}

function formatAssignment(assignment: GroupMember['assignment']): string {
  return assignment.map(({ topic, partitions }) => `${topic} [${partitions.join(', ')}]`).join(', ')
}

/** Lists the subtopologies of a streams group with the topics that each reads and writes. */
export function Topology({ topology }: { readonly topology: readonly Subtopology[] }) {
  const links = (topics: readonly string[]) =>
    topics.length === 0
      ? null
      : topics.map((topic) => (
          <div key={topic}>
            <a href={href(['topics', topic])}>{topic}</a>
          </div>
        ))
  return (
    <Table
      label="Subtopologies"
      rows={topology}
      rowKey={({ id }) => id}
      columns={[
        { header: 'Subtopology', cell: ({ id }) => id },
        { header: 'Reads', kind: 'wrap', cell: ({ sources }) => links(sources) },
        { header: 'Repartitions to', kind: 'wrap', cell: (part) => links(part.repartition_sinks) },
        { header: 'Changelogs', kind: 'wrap', cell: ({ changelogs }) => links(changelogs) },
      ]}
    />
  )
}
