// Types that the web UI's JSDoc comments share.

// Props are a component's properties, of which those in T are checked.
type Props<T> = T & Record<string, any>;

type Failure = { message: string; status?: number; hint?: string };
type Loading<T> = { data?: T; error?: Failure };
type Store<T> = { get(): T; set(next: T): void; subscribe(listener: () => void): () => void };
type Column<Row> = { title: string; class?: string; numeric?: boolean; cell(row: Row): unknown; sort?(row: Row): unknown };
type Mark = api.SeriesMark & { time: number };
type Line = { label: string; points: number[]; color: string; fill?: boolean; dashed?: boolean; stepped?: boolean; quiet?: boolean };
type Series = { times: number[]; step: number; marks: Mark[]; incomplete: string[]; of(metric: string, name: string): number[] };
type TimeRange = { preset?: string; span: number; key: string; bounds(): number[] };
type Step = { state: string; text: string; fraction?: number };

type Action = {
  label: string; title: string; text: unknown; confirm?: string; role?: string; danger?: boolean; pulls?: boolean;
  fields?: object[]; details?: object;
  run(values: Record<string, string>): Promise<() => Promise<Step>>;
};

// The OpenAPI document describes the logs as text, so their JSON format is declared here.
type LogEntry = {
  at?: string; source?: string; level?: string; text?: string; failed?: boolean;
  notice?: string; caught_up?: boolean; omitted?: number;
};
type NumberedLogEntry = LogEntry & { id: number; order: string };

// Browsers have these, but TypeScript 4.8 does not declare them.
interface Array<T> {
  findLast(matches: (item: T) => unknown): T;
  findLastIndex(matches: (item: T) => unknown): number;
}
interface JSON {
  rawJSON?(text: string): unknown;
  parse(text: string, reviver: (key: string, value: unknown, context: { source: string }) => unknown): any;
}
