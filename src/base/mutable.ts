/** Removes `readonly` from the fields of `T`, for a value that is still being built. */
export type Mutable<T> = { -readonly [Field in keyof T]: T[Field] }
