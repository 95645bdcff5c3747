import type { ComponentChildren } from 'preact'
import { useId, useRef } from 'preact/hooks'
import { formatTime, isUtc, parseTime } from '../lib/time-zone.ts'

/** The value of a form control, and the callback that changes it. */
export interface Binding<Value> {
  /** The name of the value in its form. An API error about a field of this name focuses the control. */
  readonly field?: string
  readonly value: Value
  readonly onChange: (value: Value) => void
}

interface FieldProps<Value> extends Binding<Value> {
  readonly label: string
  readonly hint?: ComponentChildren
  readonly required?: boolean
  readonly disabled?: boolean
}

interface TextProps extends FieldProps<string> {
  readonly type?: 'text' | 'password' | 'number'
  readonly placeholder?: string
  readonly autocomplete?: string
  /** Makes the field a text area of this height. */
  readonly rows?: number
  readonly suggestions?: readonly string[] | undefined
}

/** Returns the attributes of a control, and a function that surrounds the control with its label and hint. */
function useField({ field, label, hint, required, disabled }: Omit<FieldProps<never>, 'value' | 'onChange'>) {
  const id = useId()
  return {
    attributes: {
      id,
      required,
      disabled,
      'data-field': field,
      'aria-describedby': hint ? `${id}-hint` : undefined,
    },
    labelled: (control: ComponentChildren) => (
      <div class="field">
        <label for={id}>{label}</label>
        {control}
        {hint && (
          <p id={`${id}-hint`} class="muted small">
            {hint}
          </p>
        )}
      </div>
    ),
  }
}

/** A labelled text input. Its value is a string even for numbers, so that no digits are lost. */
export function TextField(props: TextProps) {
  const { value, onChange, type = 'text', placeholder, autocomplete = 'off', rows, suggestions } = props
  const { attributes, labelled } = useField(props)
  const onInput = (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value)
  const shared = { ...attributes, value, placeholder, autocomplete, spellcheck: false, onInput }
  if (rows !== undefined) return labelled(<textarea {...shared} rows={rows} />)
  const list = suggestions && `${attributes.id}-list`
  return labelled(
    <>
      <input {...shared} type={type as 'text'} step="any" list={list as string} />
      {suggestions && (
        <datalist id={list}>
          {suggestions.map((each) => (
            <option key={each} value={each} />
          ))}
        </datalist>
      )}
    </>,
  )
}

/** A labelled drop-down list. `options` lists the values, or maps each value to its label. */
export function SelectField<Value extends string>(
  props: FieldProps<Value> & {
    readonly options: NoInfer<readonly Value[] | Readonly<Record<Value, string>>>
  },
) {
  const { value, onChange, options } = props
  const { attributes, labelled } = useField(props)
  const entries = Array.isArray(options) ? options.map((each) => [each, each]) : Object.entries(options)
  return labelled(
    <select {...attributes} value={value} onChange={(event) => onChange(event.currentTarget.value as Value)}>
      {entries.map(([each, label]) => (
        <option key={each} value={each}>
          {label}
        </option>
      ))}
    </select>,
  )
}

/** A labelled checkbox. */
export function CheckField(props: FieldProps<boolean>) {
  const { attributes, labelled } = useField(props)
  return labelled(
    <input
      {...attributes}
      type="checkbox"
      checked={props.value}
      onChange={(event) => props.onChange(event.currentTarget.checked)}
    />,
  )
}

/** A date and time input in the selected time zone. The value is an RFC 3339 time, or empty. */
export function TimeField(props: FieldProps<string>) {
  const { attributes, labelled } = useField({
    ...props,
    label: `${props.label} (${isUtc.value ? 'UTC' : 'local time'})`,
  })
  // Writing an equivalent value back to the input would interrupt typing.
  const typed = useRef('')
  if (parseTime(typed.current) !== props.value) typed.current = formatTime(props.value).replace(' ', 'T')
  return labelled(
    <input
      {...attributes}
      type="datetime-local"
      step={1}
      value={typed.current}
      onInput={(event) => {
        typed.current = event.currentTarget.value
        props.onChange(parseTime(typed.current))
      }}
    />,
  )
}

/** A row of toggle buttons, of which one is pressed. `options` maps each value to its label. */
export function Segmented<Value extends string>({
  label,
  value,
  onChange,
  options,
}: Binding<Value> & { readonly label: string; readonly options: Readonly<Record<Value, string>> }) {
  return (
    <fieldset class="segmented" aria-label={label}>
      {(Object.keys(options) as Value[]).map((each) => (
        <button key={each} type="button" aria-pressed={each === value} onClick={() => onChange(each)}>
          {options[each]}
        </button>
      ))}
    </fieldset>
  )
}
