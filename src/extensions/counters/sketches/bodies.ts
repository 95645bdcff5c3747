import { markOf } from '../../../base/sketch/element-mark.ts'
import { classOf, VALUE_MAX } from '../../../base/sketch/quantile-sketch.ts'
import { ITEM } from '../../../protocol/increment-details.ts'
import { ADDITIONS_MAX } from '../shapes.ts'
import type { Note } from './sketch-changes.ts'

/** An addition to a sketch of whichever counter. */
type Addition = Pick<Note, 'sketch' | 'key' | 'by'>

/** The elements that a body says, or what is wrong with it, for whoever wrote it. */
export function readElements(body: unknown): readonly Addition[] | string {
  return readList(body, 'strings', (one) =>
    typeof one === 'string' ? { sketch: 'uniques', key: markOf(Buffer.from(one)), by: 1 } : null,
  )
}

/** The items that a body says, each a text that is added once, or an object with `item` and `by`; or what is wrong with it. */
export function readItems(body: unknown): readonly Addition[] | string {
  return readList(
    body,
    'items, each a string of up to 200 characters or an object such as {"item":"soup","by":3}',
    (one) => {
      const {
        item,
        by = 1,
        ...more
      } = (typeof one === 'string' ? { item: one } : (one ?? {})) as Record<string, unknown>
      const isRight = typeof item === 'string' && ITEM.test(item) && Object.keys(more).length === 0
      return isRight && Number.isSafeInteger(by) && (by as number) > 0
        ? { sketch: 'top', key: item, by: by as number }
        : null
    },
  )
}

/** The classes of the values that a body says, or what is wrong with it. */
export function readValues(body: unknown): readonly Addition[] | string {
  return readList(body, 'numbers between -1e15 and 1e15', (one) =>
    typeof one === 'number' && Math.abs(one) <= VALUE_MAX
      ? { sketch: 'quantiles', key: classOf(one), by: 1 }
      : null,
  )
}

function readList(
  body: unknown,
  kind: string,
  additionOf: (one: unknown) => Addition | null,
): readonly Addition[] | string {
  const additions = Array.isArray(body) && body.length <= ADDITIONS_MAX ? body.map(additionOf) : []
  const isRight = additions.length > 0 && !additions.includes(null)
  return isRight
    ? (additions as Addition[])
    : `the request body must be an array of 1 to ${ADDITIONS_MAX} ${kind}`
}
