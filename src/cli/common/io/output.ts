import { chunksOf } from '../../../base/collections.ts'
import { stringifyJson } from '../../../base/exact-json.ts'
import { formatCount } from './format-quantities.ts'
import type { Io } from './io.ts'
import { formatJson, type SnakeCaseOnly } from './json-output.ts'
import { renderTable, type TableColumn } from './table.ts'

const LINES_PER_WRITE = 100

/** A table column together with the function that computes its cells. A missing value is shown as `-`. */
export interface Column<Item> extends TableColumn {
  readonly isHidden?: boolean
  value(item: Item): string | number | null | undefined
}

/** Specifies how a list is printed as a table. */
interface ListFormat<Item> {
  /** The message that replaces an empty table. Default: no message. */
  readonly empty?: string | undefined
  readonly columns: readonly Column<Item>[]
  /** Whether `--count` has cut the list short. Default: false. */
  readonly hasMore?: boolean
}

/** Prints a command's results as text, or with `--json` as one JSON value per line on stdout. */
export class Output {
  readonly #io: Io
  readonly #isJson: boolean

  constructor(io: Io, isJson: boolean) {
    this.#io = io
    this.#isJson = isJson
  }

  /** Prints `value` as one line of JSON, with or without `--json`. */
  json<Value>(value: Value & SnakeCaseOnly<Value>): Promise<void> {
    return this.#io.out(`${formatJson<Value>(value)}\n`)
  }

  /** Prints requested data: `value` with `--json`, otherwise `text` and a newline on stdout. */
  data<Value>(value: Value & SnakeCaseOnly<Value>, text: string): Promise<void> {
    return this.#isJson ? this.json<Value>(value) : this.#io.out(`${text}\n`)
  }

  /** Prints the outcome of a change: `value` with `--json`, otherwise `message` on stderr. */
  async status<Value>(value: Value & SnakeCaseOnly<Value>, message: string): Promise<void> {
    if (this.#isJson) await this.json<Value>(value)
    else this.#io.log(message)
  }

  /** Prints a message on stderr, except with `--json`. */
  info(message: string): void {
    if (!this.#isJson) this.#io.log(message)
  }

  /** Prints items as a table, or with `--json` as one line each, converted by `toJson` if it is given. */
  list<Item, Json>(
    items: readonly Item[],
    format: ListFormat<NoInfer<Item>> & {
      readonly toJson: (item: NoInfer<Item>) => Json & SnakeCaseOnly<Json>
    },
  ): Promise<void>
  list<Item>(items: readonly Item[] & SnakeCaseOnly<Item>, format: ListFormat<NoInfer<Item>>): Promise<void>
  async list<Item>(
    items: readonly Item[],
    { empty, toJson, columns, hasMore }: ListFormat<Item> & { readonly toJson?: (item: Item) => unknown },
  ): Promise<void> {
    if (this.#isJson)
      for (const chunk of chunksOf(items, LINES_PER_WRITE))
        await this.#io.out(chunk.map((item) => `${stringifyJson(toJson?.(item) ?? item)}\n`).join(''))
    else if (items.length > 0) await this.#io.out(this.formatTable(items, columns))
    else if (empty !== undefined) this.#io.log(empty)
    if (hasMore) this.truncated(items.length)
  }

  /** Reports on stderr that a list has stopped at `count` items, with `--json` as one JSON object. */
  truncated(
    count: number,
    message = `the list stops after ${formatCount(count, 'result')}, and more may exist: raise --count`,
  ): void {
    this.#io.log(this.#isJson ? formatJson({ truncated: true, count, message }) : message)
  }

  /** Returns a table with one row per item that fits the terminal and ends with a newline. */
  formatTable<Item>(items: readonly Item[], columns: readonly Column<Item>[]): string {
    const visible = columns.filter(({ isHidden }) => !isHidden)
    const rows = items.map((item) => visible.map((column) => column.value(item) ?? '-'))
    return renderTable(visible, rows, { columns: this.#io.columns, colour: this.#io.stdoutColour })
  }

  /** Returns `text` in bold if stdout supports colour. */
  bold(text: string): string {
    return this.#io.stdoutColour ? `\x1b[1m${text}\x1b[22m` : text
  }
}

/** Returns a heading followed by one indented line per field. Values other than strings appear as JSON. */
export function formatFields(heading: string, fields: object): string {
  const lines = Object.entries(fields).map(
    ([name, value]) => `  ${name} ${typeof value === 'string' ? value : stringifyJson(value)}`,
  )
  return [heading, ...lines].join('\n')
}
