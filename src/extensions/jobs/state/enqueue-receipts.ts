import type { ReceiptCapability } from '../../../state-machine/service/service-machine.ts'
import type { DispatchCommand, JobCommand, JobReply } from './job-commands.ts'
import { jobIdOf, jobNumberOfId } from './job-row.ts'

const TAG_AT = 6
const DUPLICATE_AT = 9
const ENTRY_BYTES = 10

/** The receipt of an enqueue has each job's number (6 bytes), its tag (3), and whether it was a duplicate (1). */
export const ENQUEUE_RECEIPTS: ReceiptCapability<JobCommand | DispatchCommand, JobReply> = {
  covers: ({ kind }) => kind === 'enqueue',
  encode(reply) {
    if (reply.kind !== 'enqueued') return null
    const receipt = Buffer.allocUnsafe(reply.ids.length * ENTRY_BYTES).fill(0)
    for (const [index, id] of reply.ids.entries()) {
      receipt.writeUIntBE(jobNumberOfId(id), index * ENTRY_BYTES, 6)
      receipt.writeUIntBE(Number.parseInt(id.split('-')[1]!, 36), index * ENTRY_BYTES + TAG_AT, 3)
    }
    for (const index of reply.duplicates) receipt[index * ENTRY_BYTES + DUPLICATE_AT] = 1
    return receipt
  },
  decode(receipt) {
    const ids: string[] = []
    const duplicates: number[] = []
    for (let at = 0; at < receipt.length; at += ENTRY_BYTES) {
      if (receipt[at + DUPLICATE_AT] === 1) duplicates.push(ids.length)
      ids.push(jobIdOf({ number: receipt.readUIntBE(at, 6), tag: receipt.readUIntBE(at + TAG_AT, 3) }))
    }
    return { kind: 'enqueued', ids, duplicates }
  },
}
