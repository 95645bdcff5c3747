import type { GroupPartition, GroupSummary } from '../../../../sdk/javascript/src/client.ts'

const NAME_LENGTH_MAX = 120

/** Returns a group's ID for display. An ID can be blank, or 32 KiB long. */
export function groupName({ id }: GroupSummary): string {
  if (id.trim() === '') return '(blank ID)'
  return id.length > NAME_LENGTH_MAX ? `${id.slice(0, NAME_LENGTH_MAX)}…` : id
}

/** Returns a unique label for a partition, such as "orders [0]". */
export function partitionName({ topic, partition }: GroupPartition): string {
  return `${topic} [${partition}]`
}

/** The display names of Kafka's group types. */
export const GROUP_TYPES = { classic: 'Classic', consumer: 'Consumer', share: 'Share', streams: 'Streams' }

/** Returns the name of a group's position in a partition, for a column header. */
export function offsetHeader({ type }: GroupSummary): string {
  return type === 'share' ? 'Start offset' : 'Committed'
}
