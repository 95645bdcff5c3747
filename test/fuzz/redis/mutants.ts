import { edit, type Mutant } from '../../harness/mutant.ts'

const STORE = 'src/extensions/keyspace/store/key-store.js'

/** Bugs that only a restart, WATCH, RESP3 or a TTL reveals. */
export const REDIS_MUTANTS: readonly Mutant[] = [
  {
    name: 'the deletion of a hash field is not logged',
    edits: [edit(STORE, 'this.#event.deleteField(', 'void (')],
  },
  { name: 'an edit of a set is not logged', edits: [edit(STORE, 'this.#event.editSet(', 'void (')] },
  { name: 'a changed deadline is not logged', edits: [edit(STORE, 'this.#event.setAttributes(', 'void (')] },
  {
    name: 'a flush does not abort a watching transaction',
    edits: [edit(STORE, 'this.#listener?.onFlush(database)', 'void 0')],
  },
  {
    name: 'RESP3 scores are bulk strings',
    edits: [edit('src/endpoint/resp-reply.js', 'isResp3 ? `,', 'false ? `,')],
  },
]
