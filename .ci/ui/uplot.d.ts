// Calls to uPlot are not checked.
declare const uPlot: any;
export default uPlot;
