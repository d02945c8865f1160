// Package benchreport holds the results of `millrace bench`, reads saved ones, and shows them side
// by side in one HTML file that needs neither a script nor a network.
//
//	run.go      the JSON of a run, and what a reader must know about its figures
//	read.go     saved results
//	compare.go  which runs belong side by side, and under which names
//	html.go     the page, from report.html; chart.go lays out its plots
//
// All text reaches the page through html/template as a plain string, the plots included, so that
// no name or label can become markup.
package benchreport
