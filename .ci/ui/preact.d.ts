// The parts of Preact and htm that the web UI uses.
export const h: unknown;
export const htm: { bind(h: unknown): (texts: TemplateStringsArray, ...values: unknown[]) => object };
export function render(node: object, parent: Element): void;
export function useEffect(effect: () => void | (() => void), inputs?: unknown[]): void;
export function useLayoutEffect(effect: () => void | (() => void), inputs?: unknown[]): void;
export function useErrorBoundary(onError: (error: Error) => void): [Error, () => void];
export function useMemo<T>(compute: () => T, inputs: unknown[]): T;
export function useRef<T>(initial?: T): { current: T };
export function useState<T>(initial: T): [T, (next: T | ((old: T) => T)) => void];
