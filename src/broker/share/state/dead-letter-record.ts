import { uuidFromString, uuidToString } from '../../../base/uuid.ts'
import { SHARE_PREFIX } from '../../../model/formats/dead-letter-headers.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
import type { EffectRecord } from '../../../state-machine/service/service-machine.ts'
import {
  type ShareDeadLetter,
  type SharePartitionId,
  STORED_STATE,
  type StateRun,
} from './share-state-store.ts'

/** The values of the `__dlq.errors.message` header. Applications compare them (KIP-1191). */
const MESSAGES = {
  rejected: 'Offset rejected by client.',
  exhausted: 'Offset delivery count exceeded the threshold.',
}

/** Returns the record that a share group writes to its dead-letter topic (KIP-1191). */
export function deadLetterRecord(
  id: SharePartitionId,
  topic: string,
  letter: ShareDeadLetter,
  copiesRecord: boolean,
): EffectRecord {
  const fields = {
    topic,
    partition: id.partition,
    offset: letter.offset,
    group: id.groupId,
    'delivery.count': letter.deliveryCount,
    message: MESSAGES[letter.cause],
    'topic.id': uuidToString(id.topicId),
    ...(letter.omission && { 'record.omitted': letter.omission }),
  }
  return {
    key: copiesRecord ? letter.key : null,
    value: copiesRecord ? letter.value : null,
    headers: Object.entries(fields).map(([name, value]) => textHeader(SHARE_PREFIX + name, String(value))),
  }
}

/** Returns the source of a record from `deadLetterRecord`, and the state in which it waited. */
export function sourceOfDeadLetter({ headers }: EffectRecord): SharePartitionId & { run: StateRun } {
  const field = (name: string) => String(headers!.find(({ key }) => key === SHARE_PREFIX + name)!.value)
  const offset = Number(field('offset'))
  const state = field('message') === MESSAGES.rejected ? STORED_STATE.rejected : STORED_STATE.exhausted
  return {
    groupId: field('group'),
    topicId: uuidFromString(field('topic.id'))!,
    partition: Number(field('partition')),
    run: [offset, offset, state, Number(field('delivery.count'))],
  }
}
