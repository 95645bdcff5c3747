import { ChevronRight } from 'lucide'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { formatNumber } from '../lib/format.ts'
import { parameter, setParameters } from '../lib/router.ts'
import type { Query } from '../lib/use-query.ts'
import { Icon } from './icon.tsx'
import { Empty, Loaded } from './status.tsx'

const PAGE_SIZE = 50
const ROWS_PER_STEP = 200

/** One column of a `Table`. */
export interface Column<Row> {
  readonly header: string
  readonly cell: (row: Row) => ComponentChildren
  /** `fill` takes the remaining width and truncates to one line. `actions` hides the header. */
  readonly kind?: 'number' | 'fill' | 'wrap' | 'actions'
}

interface TableProps<Row> {
  readonly label: string
  readonly rows: readonly Row[]
  /** Returns a unique name for a row. Screen readers use it for the row's controls. */
  readonly rowKey: (row: Row) => string | number
  /** The table's columns. A `false` entry is skipped, which allows conditional columns. */
  readonly columns: readonly (Column<Row> | false)[]
  /** Shown if there are no rows. */
  readonly empty?: ComponentChildren
  /** Makes the rows expandable. */
  readonly details?: (row: Row) => ComponentChildren
  /** Renders the buttons of a row, in a last column. */
  readonly rowActions?: Column<Row>['cell'] | false
  /** Makes the rows selectable, and renders the actions for the selected rows. */
  readonly bulkActions?: (rows: readonly Row[]) => ComponentChildren
}

/** A data table that scrolls sideways on narrow screens. It renders a long list in steps. */
export function Table<Row>({ label, rows, rowKey, empty, details, bulkActions, ...props }: TableProps<Row>) {
  const [keys, setKeys] = useState<ReadonlySet<string | number>>(new Set())
  const [count, setCount] = useState(ROWS_PER_STEP)
  if (rows.length === 0) return <>{empty ?? <Empty title={`No ${label.toLowerCase()}`} />}</>
  const columns = props.columns.filter((column) => column !== false)
  if (props.rowActions) columns.push({ header: 'Actions', kind: 'actions', cell: props.rowActions })
  const shown = rows.slice(0, count)
  const selected = shown.filter((row) => keys.has(rowKey(row)))
  const checkbox = (name: string | number, targets: readonly Row[]) => {
    const isChecked = targets.every((row) => keys.has(rowKey(row)))
    const toggled = () =>
      isChecked ? selected.filter((row) => !targets.includes(row)) : [...selected, ...targets]
    return (
      <input
        type="checkbox"
        aria-label={`Select ${name}`}
        checked={isChecked}
        onChange={() => setKeys(new Set(toggled().map(rowKey)))}
      />
    )
  }
  return (
    <>
      <section class="table" aria-label={`${label} table`} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>
              {bulkActions && <td class="control">{checkbox('all', shown)}</td>}
              {details && <td class="control" />}
              {columns.map(({ header, kind }) => (
                <th key={header} scope="col" class={kind}>
                  <span class={kind === 'actions' ? 'visually-hidden' : ''}>{header}</span>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <TableRow
                key={rowKey(row)}
                name={rowKey(row)}
                row={row}
                columns={columns}
                details={details}
                checkbox={bulkActions && checkbox(rowKey(row), [row])}
              />
            ))}
          </tbody>
        </table>
      </section>
      {rows.length > count && (
        <button type="button" onClick={() => setCount(count + ROWS_PER_STEP)}>
          Show more ({formatNumber(rows.length - count)} remaining)
        </button>
      )}
      {selected.length > 0 && (
        <fieldset class="row selection" aria-label="Selected rows">
          <strong>{selected.length} selected</strong>
          {bulkActions?.(selected)}
        </fieldset>
      )}
    </>
  )
}

interface LoadedTableProps<Data, Row> extends Omit<TableProps<Row>, 'rows'> {
  readonly query: Query<Data>
  readonly rows: (data: Data) => readonly Row[]
}

/** A `Table` of the rows in a query's data, or the query's loading or error state. */
export function LoadedTable<Data, Row>({ query, rows, ...table }: LoadedTableProps<Data, Row>) {
  return <Loaded query={query}>{(data) => <Table {...table} rows={rows(data)} />}</Loaded>
}

/** A `LoadedTable` of one page of a list, with buttons for the adjacent pages. */
export function PagedTable<
  Data extends { readonly next?: string | null; readonly isSearching?: boolean },
  Row,
>(props: LoadedTableProps<Data, Row>) {
  const { next, isSearching } = props.query.data ?? {}
  return (
    <>
      <LoadedTable {...props} {...(isSearching && { empty: <Empty title="No match yet" /> })} />
      {isSearching && (
        <p role="status" class="muted">
          Searching…
        </p>
      )}
      <Pager next={isSearching ? null : next} />
    </>
  )
}

interface RowProps<Row> {
  readonly row: Row
  readonly name: string | number
  readonly columns: readonly Column<Row>[]
  readonly details: TableProps<Row>['details']
  readonly checkbox: ComponentChildren
}

function TableRow<Row>({ row, name, columns, details, checkbox }: RowProps<Row>) {
  const [isOpen, setOpen] = useState(false)
  function toggleOnClick({ target }: MouseEvent): void {
    if (!(target as Element).closest('a, button, input') && getSelection()?.isCollapsed) setOpen(!isOpen)
  }
  return (
    <>
      <tr onClick={details && toggleOnClick}>
        {checkbox && <td class="control">{checkbox}</td>}
        {details && (
          <td class="control">
            <button
              type="button"
              class="quiet"
              aria-label={`Details of ${name}`}
              aria-expanded={isOpen}
              onClick={() => setOpen(!isOpen)}
            >
              <Icon of={ChevronRight} />
            </button>
          </td>
        )}
        {columns.map(({ header, cell, kind }) => (
          <td key={header} class={kind}>
            {cell(row) ?? (kind !== 'actions' && <span class="muted">–</span>)}
          </td>
        ))}
      </tr>
      {isOpen && (
        <tr class="details">
          <td colSpan={columns.length + (checkbox ? 2 : 1)}>
            <div class="stack">{details?.(row)}</div>
          </td>
        </tr>
      )}
    </>
  )
}

/** Returns the text of `Filter` and the position of `Pager`, for the request of a paginated list. */
export function listParameters() {
  return { filter: parameter('filter'), cursor: parameter('cursor'), limit: PAGE_SIZE }
}

/** A search box for a list. It sets the query parameter `name` and returns to the first page. */
export function Filter({ label, name = 'filter' }: { readonly label: string; readonly name?: string }) {
  return (
    <input
      type="search"
      class="filter"
      aria-label={label}
      placeholder={label}
      value={parameter(name)}
      onInput={(event) => setParameters({ [name]: event.currentTarget.value, cursor: '' })}
    />
  )
}

/** Like `Empty`, but reports that nothing matches if `Filter` has text. */
export function EmptyList(props: Parameters<typeof Empty>[0]) {
  const filter = parameter('filter')
  return filter === '' ? <Empty {...props} /> : <Empty title={`Nothing matches "${filter}"`} />
}

/**
 * Buttons that page through a list by setting the query parameter `cursor`. Place it outside `Loaded`, because
 * it remembers the earlier cursors.
 */
export function Pager({ next }: { readonly next: string | null | undefined }) {
  const [previous] = useState(new Map<string, string>())
  const cursor = parameter('cursor')
  if (next) previous.set(next, cursor)
  else if (cursor === '') return null
  return (
    <nav class="row pager" aria-label="Pages">
      <button
        type="button"
        aria-disabled={cursor === ''}
        onClick={() => setParameters({ cursor: previous.get(cursor) })}
      >
        {cursor === '' || previous.has(cursor) ? 'Previous' : 'First'}
      </button>
      <button type="button" aria-disabled={!next} onClick={() => next && setParameters({ cursor: next })}>
        Next
      </button>
    </nav>
  )
}
