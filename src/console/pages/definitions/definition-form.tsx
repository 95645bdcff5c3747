import { parseOpaqueJson, stringifyJson } from '../../../base/exact-json.ts'
import { exactDuration, parseDuration } from '../../../base/units.ts'
import type { Form } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'
import { Code } from '../../ui/values.tsx'
import { TopicField } from '../topics/topic-field.tsx'

/** The text of each form field, by its path. */
export type Texts = Readonly<Record<string, string>>

/**
 * Converts between a setting in a JSON definition, such as a webhook, and the text of its form field. `parse`
 * throws if the text is invalid.
 */
interface Codec {
  format(value: unknown): string
  parse(text: string): unknown
}

/** One setting of a JSON definition, such as a webhook. An empty field selects the broker's default. */
export interface Field {
  /** The dotted path of this form field's setting in the edited JSON object, such as `retry.profile`. */
  readonly path: string
  readonly label: string
  /**
   * Converts between the setting's JSON value and the text in its form field. Default: the text is stored as
   * a string.
   */
  readonly codec?: Codec
  /** The CLI option that accepts the field's text, or each element of a list. */
  readonly flag?: string
  /** If this returns false, the form hides the field and removes its value from the definition. */
  readonly when?: (texts: Texts) => boolean
  readonly control?: 'topic' | 'time' | 'password'
  readonly options?: Texts
  readonly suggestions?: readonly string[]
  readonly hint?: string
  readonly placeholder?: string
  readonly required?: boolean
  readonly rows?: number
}

/** The fields of a form, in rows. */
export type FieldRows = readonly (readonly Field[])[]

export const TEXT: Codec = { format: String, parse: String }
export const JSON_VALUE: Codec = { format: stringifyJson, parse: parseOpaqueJson }

export const NUMBER: Codec = {
  format: String,
  parse(text) {
    if (!Number.isFinite(Number(text))) throw new Error(`"${text}" is not a number.`)
    if (Math.abs(Number(text)) > Number.MAX_SAFE_INTEGER) throw new Error(`${text} is too large to be exact.`)
    return Number(text)
  },
}

export const DURATION: Codec = { format: exactDuration, parse: parseDuration }

/** Returns the codec of a list whose elements are separated by commas or line breaks. */
export function listOf(item: Codec, separator: ', ' | '\n' = ', '): Codec {
  return {
    format: (values: unknown[]) => values.map((value) => item.format(value)).join(separator),
    parse: (text) =>
      text.split(separator[0]!).flatMap((part) => (part.trim() ? [item.parse(part.trim())] : [])),
  }
}

const PAIRS = listOf(
  {
    format: (pair: string[]) => pair.join(': '),
    parse(line) {
      const match = /^(.+?):\s*(.*)$/.exec(line)
      if (match === null) throw new Error('Write each line as "name: value".')
      return match.slice(1)
    },
  },
  '\n',
)

/** Converts between an object of strings and form field text with one `name: value` per line. */
export const NAMED_VALUES: Codec = {
  format: (value: Texts) => PAIRS.format(Object.entries(value)),
  parse: (text) => Object.fromEntries(PAIRS.parse(text) as string[][]),
}

/** The retry settings that job queues and schedules share. */
export const RETRY_FIELDS: readonly Field[] = [
  { path: 'retry.attempts', label: 'Attempts', flag: 'attempts', codec: NUMBER, placeholder: '3' },
  {
    path: 'retry.delay_ms',
    label: 'First retry delay',
    flag: 'retry-delay',
    codec: DURATION,
    placeholder: '10s',
  },
]

function valueAt(definition: object, path: string): unknown {
  return path.split('.').reduce<unknown>((parent, key) => (parent as Texts | null)?.[key], definition)
}

/**
 * Returns whether a setting would change if formatted as form field text and parsed again, for example
 * because a list element contains a comma.
 */
function isAmbiguous({ path, codec = TEXT }: Field, definition: object): boolean {
  const value = valueAt(definition, path)
  const text = value && codec !== JSON_VALUE ? codec.format(value) : ''
  try {
    return text !== '' && JSON.stringify(codec.parse(text)) !== JSON.stringify(value)
  } catch {
    return true
  }
}

/** Formats the settings of a JSON definition, such as a webhook, as form field texts keyed by path. */
export function textsOf(fields: readonly Field[], definition: object): Texts {
  return Object.fromEntries(
    fields.map(({ path, codec }) => {
      const value = valueAt(definition, path)
      return [path, value === undefined ? '' : codec ? codec.format(value) : String(value ?? '')]
    }),
  )
}

function visibleText({ path, when }: Field, texts: Texts): string {
  return when?.(texts) === false ? '' : texts[path]!
}

/**
 * Returns `saved` with the changes of a form. A field whose text is unchanged keeps its exact value.
 * @throws Error that names the field if a text is invalid
 */
export function applyTexts<Definition extends object>(
  fields: readonly Field[],
  texts: Texts,
  saved: Partial<Definition>,
): Definition {
  const before = textsOf(fields, saved)
  return fields.reduce<object>((definition, field) => {
    const { path, label, codec = TEXT, when } = field
    if (when?.(texts) !== false && texts[path] === before[path]) return definition
    const text = visibleText(field, texts)
    try {
      if (text !== '' && isAmbiguous(field, saved))
        throw new Error(
          'The saved value contains a separator that this form would misread. Edit it with the CLI.',
        )
      return withValue(definition, path.split('.'), text === '' ? undefined : codec.parse(text)) ?? {}
    } catch (cause) {
      throw new Error(`${label}: ${(cause as Error).message}`, { cause })
    }
  }, saved) as Definition
}

/** Sets a nested value. `undefined` removes the value, and each object that becomes empty. */
function withValue(parent: unknown, [key, ...rest]: readonly string[], value: unknown): unknown {
  if (key === undefined) return value
  if (value === undefined && !parent) return parent
  const result = { ...(parent as object), [key]: withValue((parent as Texts | null)?.[key], rest, value) }
  return Object.values(result).some((each) => each !== undefined) ? result : undefined
}

/** Returns the CLI options for a form, or null if options cannot express its `definition`. */
export function flagsOf(
  fields: readonly Field[],
  texts: Texts,
  definition: object,
): Record<string, string | string[]> | null {
  const used = fields.filter((field) => visibleText(field, texts) !== '')
  if (used.some((field) => field.flag === undefined || isAmbiguous(field, definition))) return null
  return Object.fromEntries(
    used.map(({ flag, path, codec = TEXT }) => {
      const value = codec.parse(texts[path]!)
      return [flag, Array.isArray(value) && codec !== JSON_VALUE ? value : texts[path]]
    }),
  )
}

/**
 * Returns the settings that a webhook or schedule specifies, keyed by label, for display in a `Properties`
 * list.
 */
export function settingsOf(fields: readonly Field[], definition: object) {
  const texts = textsOf(fields, definition)
  return Object.fromEntries(
    fields
      .filter(({ path }) => texts[path])
      .map(({ path, label, options, rows }) => {
        const text = texts[path]!
        return [
          label,
          rows ? <Code label={label.toLowerCase()} text={text} /> : (options?.[text] ?? text),
        ] as const
      }),
  )
}

interface FieldsProps {
  readonly rows: FieldRows
  readonly form: Form<Texts>
  /** Collapses the fields under this heading. */
  readonly summary?: string
}

/** The controls of the visible fields in `rows`. */
export function Fields({ rows, form, summary }: FieldsProps) {
  const content = rows.map((row) => {
    const visible = row.filter(({ when }) => when?.(form.values) !== false)
    return (
      visible.length > 0 && (
        <div key={row[0]!.path} class="field-row">
          {visible.map((field) => (
            <Control key={field.path} field={field} form={form} />
          ))}
        </div>
      )
    )
  })
  if (summary === undefined || !content.some(Boolean)) return <>{content}</>
  return <Collapsible summary={summary}>{content}</Collapsible>
}

function Control({ field, form }: { readonly field: Field; readonly form: Form<Texts> }) {
  const props = { ...field, ...form.bind(field.path) }
  if (field.control === 'topic') return <TopicField {...props} />
  if (field.control === 'time') return <TimeField {...props} />
  // Without `new-password`, a browser may fill in the user's sign-in password.
  if (field.control === 'password')
    return <TextField {...props} type="password" autocomplete="new-password" />
  if (field.options === undefined) return <TextField {...props} />
  // A definition can specify the default explicitly, which the options list under the empty value.
  return (
    <SelectField {...props} value={props.value in field.options ? props.value : ''} options={field.options} />
  )
}
