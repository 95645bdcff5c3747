import type { Group, GroupPartition, GroupSummary } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate, route } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { groupName, partitionName } from './labels.ts'

function consequenceFor(groups: readonly GroupSummary[]): string {
  const setting = groups.every(({ type }) => type === 'share')
    ? "the group's share.auto.offset.reset"
    : 'its auto.offset.reset'
  return `A consumer then starts from the position in ${setting} setting.`
}

/** The button that deletes one or more groups without members. */
export function DeleteGroups({ groups }: { readonly groups: readonly GroupSummary[] }) {
  const active = groups.find(({ state }) => state !== 'Empty')
  const ids = groups.map(({ id }) => id)
  return (
    <Action
      label={groups.length === 1 ? 'Delete group' : 'Delete groups'}
      variant="danger"
      description={`Deletes ${groups.map(groupName).join(', ')}, with all committed offsets. ${consequenceFor(groups)}`}
      permission={ids.map((id) => ['delete', 'group', id] as const)}
      disabledReason={active && `Stop the consumers of ${groupName(active)} first.`}
      confirmText={confirmationOf(ids, 'group')}
      command={() => cliCommand('group delete', ids)}
      submit={(_, _header, sendEach) =>
        sendEach(
          groups,
          ({ key }) => api.DELETE('/v1/groups/{group}', { params: { path: { group: key } } }),
          groupName,
        )
      }
      success={`${formatCount(groups.length, 'group')} deleted`}
      onDone={() => {
        const [section, key] = route.value.segments
        if (section === 'groups' && key) navigate(['groups'])
      }}
    />
  )
}

/** The button that deletes a group's committed offsets in some partitions. */
export function DeleteOffsets({
  group,
  partitions,
}: {
  readonly group: Group
  readonly partitions: readonly GroupPartition[]
}) {
  const assigned = partitions.find(({ member_id }) => member_id !== undefined)
  return (
    <Action
      label="Delete offsets"
      variant="danger"
      description={`Deletes the committed offsets of ${partitions.map(partitionName).join(', ')}. ${consequenceFor([group])}`}
      permission={['delete', 'group', group.id]}
      disabledReason={assigned && `Stop the consumers of ${assigned.topic} first.`}
      confirmText={confirmationOf([group.id], 'group')}
      command={() =>
        cliCommand('group delete-offsets', [group.id], {
          topic: partitions.map(({ topic, partition }) => `${topic}:${partition}`),
        })
      }
      submit={() =>
        api.POST('/v1/groups/{group}/delete-offsets', {
          params: { path: { group: group.key } },
          body: { topics: partitions.map(({ topic, partition }) => ({ topic, partitions: [partition] })) },
        })
      }
      success="Offsets deleted"
    />
  )
}
